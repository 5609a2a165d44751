package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/node/volume"
)

func initStorageCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "init-storage PATH",
		Short: "Give a new shared storage its id; one that has an id keeps it",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := volume.Open(args[0], "")
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "shared storage %s has id %s\n", s.Path(), s.ID())
			return err
		},
	}
}
