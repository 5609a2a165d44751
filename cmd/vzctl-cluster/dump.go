package main

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (a *app) dumpCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "dump",
		Short: "write the cluster as text, for 'simulate'",
		Long: `write the cluster as text to stdout: nodes, containers, their rules, and what they use. 'simulate -f FILE' plans on such a file without any
cluster; it can be edited before.`,
		Example: "  vzctl-cluster dump > cluster.txt",
		Args:    operands(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error {
			if a.json {
				return hinted(cmd, "the dump is text, not JSON")
			}
			text, err := a.dump(cmd.Context())
			if err != nil {
				return err
			}
			_, err = a.out.Write(text)
			return err
		}),
	}
}

// dump fetches the whole text, or nothing: half a cluster would look like a small one.
func (a *app) dump(ctx context.Context) ([]byte, error) {
	var text bytes.Buffer
	err := a.read(ctx, func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) error {
		text.Reset()
		stream, err := stub.Dump(ctx, &vzpb.DumpRequest{Revision: cluster.DumpRevision}, opts...)
		if err != nil {
			return err
		}
		for {
			r, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return err
			}
			text.Write(r.GetData())
		}
	})
	if err != nil {
		return nil, err
	}
	if text.Len() == 0 {
		return nil, cli.Errorf(cli.Internal, "the master sent an empty dump")
	}
	return text.Bytes(), nil
}
