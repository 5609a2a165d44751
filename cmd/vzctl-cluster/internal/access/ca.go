package access

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func CACommand(a *app.Invocation) *cobra.Command {
	return app.Parent("ca", "the certificate authority (CA) of masters, nodes and users",
		caStatusCommand(a), caRotateCommand(a), caDropCommand(a))
}

// authorities prints what every ca command ends with.
func authorities(a *app.Invocation, list []cluster.AuthorityInfo, err error) error {
	if err != nil {
		return err
	}
	for _, ca := range list {
		switch {
		case ca.Signs:
			a.Print("%s  signs, since %s\n", ca.ID, app.Stamp(ca.Created))
		case len(ca.NeededBy) > 0:
			a.Print("%s  old, trusted; still needed by %s\n", ca.ID, strings.Join(ca.NeededBy, ", "))
		case ca.Users.IsZero():
			a.Print("%s  old, trusted; no longer needed: 'ca drop %s' removes it\n", ca.ID, ca.ID)
		default:
			a.Print("%s  old, trusted; no host needs it, users may until %s; 'ca drop %s' removes it\n", ca.ID, app.Stamp(ca.Users), ca.ID)
		}
	}
	return a.Answer(list)
}

func caStatusCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "show the signing CA, the trusted CAs, and who still needs an old one",
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := client.QueryRecord[[]cluster.AuthorityInfo](cmd.Context(), a.API(), vzpb.ClusterClient.ListAuthorities, &vzpb.ListAuthoritiesRequest{})
			return authorities(a, list, err)
		},
	}
}

func caRotateCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "rotate",
		Short: "create a new CA and sign with it from now on",
		Long: "create a new CA and sign with it from now on. Masters and nodes get new certificates automatically, within seconds, and no connection is closed.\n" +
			"The old CA stays trusted until 'ca drop', or until every certificate that it has signed has expired.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			req := &vzpb.RotateAuthorityRequest{OpKey: o.Key()}
			list, err := client.SubmitRecord[[]cluster.AuthorityInfo](cmd.Context(), a.API(), vzpb.ClusterClient.RotateAuthority, req)
			return authorities(a, list, err)
		},
	})
}

func caDropCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var force bool
	cmd := &cobra.Command{
		Use:   "drop AUTHORITY",
		Short: "remove an old CA",
		Long: "remove an old CA: new connections with its certificates are refused. The command fails as long as a master, a node or\n" +
			"perhaps a user needs it. With --force they are locked out: hosts need a new join token, users a new context.",
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &vzpb.DropAuthorityRequest{OpKey: o.Key(), Id: args[0], Force: force}
			list, err := client.SubmitRecord[[]cluster.AuthorityInfo](cmd.Context(), a.API(), vzpb.ClusterClient.DropAuthority, req)
			return authorities(a, list, err)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove it even if it is still needed")
	return o.Command(cmd)
}
