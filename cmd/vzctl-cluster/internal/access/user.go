// Package access has the commands for users, contexts, tokens, certificate authorities and the audit log.
package access

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// userDoc is a user in JSON.
type userDoc struct {
	cluster.User
	File string `json:"file,omitempty"` // his context
}

func UserCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("user", "who may use the cluster, and for what",
		userAddCommand(a), userListCommand(a), userRoleCommand(a), userRenewCommand(a), userRemoveCommand(a))
}

func userAddCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var role, file string
	cmd := &cobra.Command{
		Use:   "add NAME --role viewer|operator|admin",
		Short: "add a user, and write the context that they need",
		Long: "add a user. Their private key is generated here and goes into their context, a file that only you can read: send it over a secure channel\n" +
			"and delete it. They import it with 'context add FILE'. A viewer has read-only access; an operator may also run, change and move containers; an admin\n" +
			"may do everything.",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := cluster.ParseRole(role)
			if err := cmp.Or(cluster.ValidateUserName(args[0]), err); err != nil {
				return specflags.Usage(err)
			}
			return handOver(cmd.Context(), a, args[0], file, &o, "user "+args[0]+" is "+string(r), func(ctx context.Context, csr []byte) (*vzpb.UserResponse, error) {
				return client.Submit(ctx, a.API(), vzpb.ClusterClient.AddUser, &vzpb.AddUserRequest{OpKey: o.Key(), Name: args[0], Role: string(r), Csr: csr})
			}, false)
		},
	}
	f := cmd.Flags()
	f.StringVar(&role, "role", "", "what they may do: `ROLE` is viewer, operator or admin")
	f.StringVar(&file, "file", "", "where the context goes, `FILE` (default NAME.context.json)")
	return o.Command(cmd)
}

func userRenewCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var file string
	cmd := &cobra.Command{
		Use:   "renew NAME",
		Short: "create a new context for a user, and revoke their old certificates",
		Long: "create a new context for a user who has lost theirs, or whose certificate has expired. Their old certificates and API tokens are revoked,\n" +
			"also if they are yours. Using the cluster now and then renews a certificate without this.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := a.Connect(); err != nil {
				return err
			}
			// Whoever renews their own must hold the new context before the old one ends: there may be no other admin.
			name := args[0]
			if name == a.Self.ID.Self().Name {
				name = ""
			}
			return handOver(cmd.Context(), a, args[0], file, &o, "user "+args[0]+" has a new certificate", func(ctx context.Context, csr []byte) (*vzpb.UserResponse, error) {
				return client.Submit(ctx, a.API(), vzpb.ClusterClient.RenewUser, &vzpb.RenewUserRequest{OpKey: o.Key(), Name: name, Csr: csr})
			}, name == "")
		},
		ValidArgsFunction: completeUser(a),
	}
	cmd.Flags().StringVar(&file, "file", "", "where the context goes, `FILE` (default NAME.context.json)")
	return o.Command(cmd)
}

// revokeOthers goes on with the caller's new context, and has all their other credentials revoked.
func revokeOthers(ctx context.Context, a *app.Invocation, c cli.Context, file string) error {
	if err := a.Become(c, file); err != nil {
		return err
	}
	if _, err := client.Submit(ctx, a.API(), vzpb.ClusterClient.RenewUser, &vzpb.RenewUserRequest{OpKey: app.NewKey(), RevokeOthers: true}); err != nil {
		return cli.Errorf(cli.Partial, "the new context is in %s, but the old certificates may still be valid (%v); run 'user renew %s' with it", file, err, c.Name)
	}
	return nil
}

// handOver has a user's new key certified and writes his context. If it is the caller's own, the older ones are then revoked.
func handOver(ctx context.Context, a *app.Invocation, name, file string, o *app.Order, what string, sign app.SignCall, own bool) error {
	file = cmp.Or(file, name+".context.json")
	// Before the cluster is asked: a certificate whose key can't be written is lost.
	if _, err := os.Lstat(file); err == nil {
		return cli.Errorf(cli.Usage, "%s is there already; give another --file, or delete it", file)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return cli.Errorf(cli.Usage, "%v; give another --file", err)
	}
	if _, err := a.Connect(); err != nil {
		return err
	}
	c := a.Self.Context
	c.Name = name
	c, err := a.Certified(ctx, c, sign)
	if err != nil {
		return err
	}
	if err := cli.WriteContext(file, c); err != nil {
		return cli.Errorf(cli.Partial, "%s, but their context could not be written (%v); 'user renew %s' creates another one", what, err, name)
	}
	if own {
		if err := revokeOthers(ctx, a, c, file); err != nil {
			return err
		}
	}
	d := userDoc{User: cluster.User{Name: name}, File: file}
	if docs, err := users(ctx, a); err == nil {
		for _, u := range docs {
			if u.Name == name {
				d.User = u.User
			}
		}
	}
	return a.Result(o.Doc(d), "%s; the context is in %s: hand it over and delete it; they import it with 'vzctl-cluster context add FILE'", what, file)
}

func users(ctx context.Context, a *app.Invocation) ([]userDoc, error) {
	return client.QueryRecord[[]userDoc](ctx, a.API(), vzpb.ClusterClient.ListUsers, &vzpb.ListUsersRequest{})
}

func userListCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the users"}
	type d = userDoc
	columns := []cli.Column[d]{
		{Name: "name", Title: "USER", Help: "name", Value: func(r d) any { return r.Name }},
		{Name: "role", Title: "ROLE", Help: "viewer, operator or admin", Value: func(r d) any { return string(r.Role) }},
		{Name: "expires", Title: "EXPIRES", Help: "when the newest certificate expires; using the cluster renews it", Value: func(r d) any {
			var last time.Time
			for _, c := range r.Certificates {
				if c.Expires.After(last) {
					last = c.Expires
				}
			}
			return app.Stamp(last)
		}},
		{Name: "created", Title: "CREATED", Help: "when the user was added", Value: func(r d) any { return app.Stamp(r.Created) }},
		{Name: "by", Title: "BY", Help: "who added the user", Value: func(r d) any { return r.CreatedBy }},
		{Name: "changed", Title: "CHANGED", Help: "when the record changed last", Value: func(r d) any { return app.Stamp(r.Changed) }},
	}
	return app.Listing(a, cmd, columns, "name,role,expires,created,by", app.Records[d](a, vzpb.ClusterClient.ListUsers, &vzpb.ListUsersRequest{}))
}

func userRoleCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "role NAME viewer|operator|admin",
		Short: "change a user's role, with immediate effect",
		Args:  app.Operands("NAME", "ROLE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := cluster.ParseRole(args[1])
			if err != nil {
				return specflags.Usage(err)
			}
			d, err := client.SubmitRecord[userDoc](cmd.Context(), a.API(), vzpb.ClusterClient.SetUserRole, &vzpb.SetUserRoleRequest{OpKey: o.Key(), Name: args[0], Role: string(r)})
			return a.Report(err, o.Doc(d), "user %s is %s", d.Name, d.Role)
		},
		ValidArgsFunction: completeUser(a),
	})
}

func userRemoveCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "remove NAME",
		Short: "revoke a user's access at once, also for open sessions",
		RunE: func(cmd *cobra.Command, args []string) error {
			_, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.RemoveUser, &vzpb.RemoveUserRequest{OpKey: o.Key(), Name: args[0]})
			return a.Report(err, map[string]string{"removed": args[0], "op": o.Key()}, "user %s is removed", args[0])
		},
		ValidArgsFunction: completeUser(a),
	})
}

func completeUser(a *app.Invocation) cobra.CompletionFunc {
	list := func(ctx context.Context, _ []string) ([]userDoc, error) { return users(ctx, a) }
	return lookup.ByPosition(lookup.Suggest(a, list, func(d userDoc) []string { return []string{d.Name} }))
}
