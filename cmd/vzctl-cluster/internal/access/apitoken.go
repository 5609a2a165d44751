package access

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// apiTokenDoc is a new API token in JSON.
type apiTokenDoc struct {
	cluster.APITokenInfo
	Token string `json:"token"`
}

func APITokenCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("api-token", "tokens of the REST API, and sessions of the web page",
		apiTokenCreateCommand(a), apiTokenListCommand(a), apiTokenRevokeCommand(a))
}

// newAPIToken makes a secret, and has the masters store its hash.
func newAPIToken(ctx context.Context, a *app.Invocation, req *vzpb.CreateAPITokenRequest) (doc apiTokenDoc, err error) {
	if _, err := a.Connect(); err != nil {
		return doc, err
	}
	token := identity.NewBearer(cmp.Or(req.User, a.Self.ID.Self().Name))
	req.OpKey, req.User, req.Hash = app.NewKey(), token.User, token.Hash()
	info, err := client.SubmitRecord[cluster.APITokenInfo](ctx, a.API(), vzpb.ClusterClient.CreateAPIToken, req)
	return apiTokenDoc{info, token.Reveal()}, err
}

func apiTokenCreateCommand(a *app.Invocation) *cobra.Command {
	req := &vzpb.CreateAPITokenRequest{}
	cmd := &cobra.Command{
		Use:   "create [NAME]",
		Short: "create a token for the REST API; NAME says what it is for",
		Long:  "create a token for the REST API; NAME says what it is for. The token is printed once: the cluster keeps only a hash of it.",
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name = cmp.Or(args...)
			doc, err := newAPIToken(cmd.Context(), a, req)
			if err != nil {
				return err
			}
			if !a.JSON {
				fmt.Fprintf(a.Err, "token %s of user %s (%s), valid until %s\n", doc.ID, doc.User, doc.Role, app.Stamp(doc.Expires))
			}
			return a.Result(doc, "%s", doc.Token)
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.User, "user", "", "create it for the user `NAME`; needs the role admin (default: yourself)")
	f.StringVar(&req.Role, "role", "", "its highest role: `ROLE` is viewer, operator or admin (default: its user's role)")
	f.Var(app.DurationFlag(&req.TtlNs), "duration", "how long it is valid, up to 366 days (default 720h)")
	return cmd
}

func apiTokenListCommand(a *app.Invocation) *cobra.Command {
	req := &vzpb.ListAPITokensRequest{}
	cmd := &cobra.Command{Use: "list", Short: "list your API tokens, login links and browser sessions"}
	cmd.Flags().BoolVarP(&req.All, "all", "a", false, "those of every user; needs the role admin")
	type d = cluster.APITokenInfo
	columns := []cli.Column[d]{
		{Name: "id", Title: "TOKEN", Help: "its id", Value: func(r d) any { return r.ID }},
		{Name: "user", Title: "USER", Help: "the user that it acts as", Value: func(r d) any { return r.User }},
		{Name: "kind", Title: "KIND", Help: "api, login or session", Value: func(r d) any { return string(r.Kind) }},
		{Name: "role", Title: "ROLE", Help: "its role", Value: func(r d) any { return string(r.Role) }},
		{Name: "created", Title: "CREATED", Help: "when it was created", Value: func(r d) any { return app.Stamp(r.Created) }},
		{Name: "expires", Title: "EXPIRES", Help: "when it expires", Value: func(r d) any { return app.Stamp(r.Expires) }},
		{Name: "name", Title: "NAME", Help: "what it is for", Value: func(r d) any { return r.Name }},
	}
	return app.Listing(a, cmd, columns, "id,user,kind,role,expires,name", app.Records[d](a, vzpb.ClusterClient.ListAPITokens, req))
}

func apiTokenRevokeCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke TOKEN",
		Short: "revoke a token or a session at once; TOKEN is its id, or the token itself",
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &vzpb.RevokeAPITokenRequest{OpKey: app.NewKey(), Id: args[0]}
			if token, ok := identity.ParseBearer(req.Id); ok {
				req.Id = cluster.APIToken{Hash: token.Hash()}.ID()
			}
			_, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.RevokeAPIToken, req)
			return a.Report(err, map[string]string{"id": req.Id, "op": req.OpKey}, "token %s is revoked", req.Id)
		},
	}
}
