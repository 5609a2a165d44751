package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"
)

func enrollCommand() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use:   "enroll --masters HOST:PORT --token-file FILE [agent flags]",
		Short: "Exchange a join token for this node's certificate, without starting the agent",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := lockDir(f.node.DataDir); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), time.Minute)
			defer cancel()
			_, err := f.identity(ctx)
			return err
		},
	}
	f.register(cmd.Flags())
	return cmd
}
