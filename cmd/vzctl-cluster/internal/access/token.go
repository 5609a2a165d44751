package access

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// tokenDoc is a new join token in JSON.
type tokenDoc struct {
	cluster.Token
	Secret string `json:"token"` // whole, as the host needs it
}

// NewTokenCommand makes node token or master token.
func NewTokenCommand(a *app.Invocation, kind identity.Kind) *cobra.Command {
	var name string
	life := time.Hour
	program := map[identity.Kind]string{identity.Node: "vznode", identity.Master: "vzmaster"}[kind]
	cmd := &cobra.Command{
		Use:   "token",
		Short: fmt.Sprintf("create a join token, which lets one host join as a %s", kind),
		Long: fmt.Sprintf("create a join token, which lets one host join as a %s, once. Write it into a file on that host and start '%s --token-file FILE' there.\n"+
			"Whoever has the token can join with it: treat it as a password. The cluster itself keeps only a hash of it.", kind, program),
		RunE: func(cmd *cobra.Command, _ []string) error {
			t := identity.NewToken(kind)
			op := app.NewKey()
			req := &vzpb.CreateTokenRequest{OpKey: op, Id: t.ID, Hash: identity.HashSecret(t.Secret()), Kind: string(kind), Name: name, TtlNs: int64(life)}
			resp, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.CreateToken, req)
			doc, err := client.Record[tokenDoc](resp, err)
			if err != nil {
				return err
			}
			if len(resp.GetPin()) != len(identity.Pin{}) {
				return cli.Errorf(cli.Internal, "the cluster did not send the CA fingerprint that the token needs")
			}
			doc.Secret = t.For(identity.Pin(resp.GetPin())).Reveal()
			if !a.JSON {
				fmt.Fprintf(a.Err, "valid until %s, for one host\n", app.Stamp(doc.Expires))
			}
			return a.Result(doc, "%s", doc.Secret)
		},
	}
	f := cmd.Flags()
	f.StringVar(&name, "name", "", fmt.Sprintf("the only name that the %s may have, `NAME`; needed for one that is known and has lost its identity", kind))
	f.Var(app.DurationFlag(&life), "duration", "how long the token is valid (default 1h)")
	return cmd
}

func TokenCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("token", "manage join tokens",
		tokenListCommand(a), tokenDeleteCommand(a))
}

func tokenListCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the join tokens; 'node token' and 'master token' create them"}
	type d = cluster.Token
	columns := []cli.Column[d]{
		{Name: "id", Title: "TOKEN", Help: "its id, the part before the secret", Value: func(r d) any { return r.ID }},
		{Name: "kind", Title: "FOR", Help: "master or node", Value: func(r d) any { return r.Kind }},
		{Name: "name", Title: "NAME", Help: "the only name that it is valid for", Value: func(r d) any { return r.Name }},
		{Name: "created", Title: "CREATED", Help: "when it was created", Value: func(r d) any { return app.Stamp(r.Created) }},
		{Name: "expires", Title: "EXPIRES", Help: "when it expires", Value: func(r d) any { return app.Stamp(r.Expires) }},
		{Name: "used_by", Title: "USED BY", Help: "the host that joined with it", Value: func(r d) any { return r.UsedBy }},
	}
	return app.Listing(a, cmd, columns, "id,kind,name,expires,used_by", app.Records[d](a, vzpb.ClusterClient.ListTokens, &vzpb.ListTokensRequest{}))
}

func tokenDeleteCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "delete TOKEN",
		Short: "revoke a join token, by its id; a host that joined with it stays",
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &vzpb.DeleteTokenRequest{OpKey: o.Key(), Id: args[0]}
			_, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.DeleteToken, req)
			return a.Report(err, map[string]string{"id": args[0], "op": o.Key()}, "join token %s is deleted", args[0])
		},
	})
}
