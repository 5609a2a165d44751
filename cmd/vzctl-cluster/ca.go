package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (a *app) caCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "ca", Short: "the certificate authority (CA) of masters, nodes and users", Args: cobra.ArbitraryArgs, RunE: group}
	cmd.AddCommand(a.caStatusCommand(), a.caRotateCommand(), a.caDropCommand())
	return cmd
}

// authorities prints what every ca command ends with.
func (a *app) authorities(resp *vzpb.ListAuthoritiesResponse) error {
	list := []cluster.AuthorityInfo{}
	if err := decode(resp.GetJson(), &list); err != nil {
		return err
	}
	if a.json {
		return a.document(list)
	}
	for _, ca := range list {
		switch {
		case ca.Signs:
			fmt.Fprintf(a.out, "%s  signs, since %s\n", ca.ID, stamp(ca.Created))
		case len(ca.NeededBy) > 0:
			fmt.Fprintf(a.out, "%s  old, trusted; still needed by %s\n", ca.ID, strings.Join(ca.NeededBy, ", "))
		case ca.Users.IsZero():
			fmt.Fprintf(a.out, "%s  old, trusted; no longer needed: 'ca drop %s' removes it\n", ca.ID, ca.ID)
		default:
			fmt.Fprintf(a.out, "%s  old, trusted; no host needs it, users may until %s; 'ca drop %s' removes it\n", ca.ID, stamp(ca.Users), ca.ID)
		}
	}
	return nil
}

func (a *app) caStatusCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "show the signing CA, the trusted CAs, and who still needs an old one",
		Args:  operands(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error {
			var resp *vzpb.ListAuthoritiesResponse
			err := a.read(cmd.Context(), func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
				resp, err = stub.ListAuthorities(ctx, &vzpb.ListAuthoritiesRequest{}, opts...)
				return err
			})
			if err != nil {
				return err
			}
			return a.authorities(resp)
		}),
	}
}

func (a *app) caRotateCommand() *cobra.Command {
	var o order
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "create a new CA and sign with it from now on",
		Long: "create a new CA and sign with it from now on. Masters and nodes get new certificates automatically, within seconds, and no connection is closed.\n" +
			"The old CA stays trusted until 'ca drop', or until every certificate that it has signed has expired.",
		Args: operands(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error {
			var resp *vzpb.ListAuthoritiesResponse
			req := &vzpb.RotateAuthorityRequest{OpKey: o.key()}
			err := a.mutate(cmd.Context(), o.key(), func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
				resp, err = stub.RotateAuthority(ctx, req, opts...)
				return err
			})
			if err != nil {
				return err
			}
			return a.authorities(resp)
		}),
	}
	o.register(cmd.Flags())
	return cmd
}

func (a *app) caDropCommand() *cobra.Command {
	var o order
	var force bool
	cmd := &cobra.Command{
		Use:   "drop AUTHORITY",
		Short: "remove an old CA",
		Long: "remove an old CA: new connections with its certificates are refused. The command fails as long as a master, a node or\n" +
			"perhaps a user needs it. With --force they are locked out: hosts need a new join token, users a new context.",
		Args: operands("AUTHORITY"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			var resp *vzpb.ListAuthoritiesResponse
			req := &vzpb.DropAuthorityRequest{OpKey: o.key(), Id: args[0], Force: force}
			err := a.mutate(cmd.Context(), o.key(), func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
				resp, err = stub.DropAuthority(ctx, req, opts...)
				return err
			})
			if err != nil {
				return err
			}
			return a.authorities(resp)
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove it even if it is still needed")
	o.register(cmd.Flags())
	return cmd
}
