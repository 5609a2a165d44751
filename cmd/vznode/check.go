package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vznode/internal/hostcheck"
)

func checkCommand() *cobra.Command {
	var f flags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "check [agent flags]",
		Short: "Test whether this host can run and migrate containers, and name each remedy",
		Long: "Tests the kernel, cgroups, CRIU, directories, bridge, firewall and sysctls without changing any setting. The agent's flags are read from\n" +
			agentConfig + " as its unit reads them; those on the command line win. Exits with 1 if a check fails, but not for warnings.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("the checks need root")
			}
			configuration, err := readAgentConfig(cmd.Context(), agentConfig, cmd.Flags())
			if err != nil {
				return fmt.Errorf("%s: %w", agentConfig, err)
			}
			cfg, err := f.runtimeConfig().Resolved()
			if err != nil {
				return err
			}
			return report(cmd.OutOrStdout(), append(hostcheck.Run(cmd.Context(), cfg), configuration), asJSON)
		},
	}
	f.register(cmd.Flags())
	cmd.Flags().BoolVarP(&asJSON, "json", "j", false, "print the results as JSON")
	return cmd
}

// report prints the results, and returns an error if a check failed.
func report(w io.Writer, results []hostcheck.Result, asJSON bool) error {
	if asJSON {
		if err := json.NewEncoder(w).Encode(results); err != nil {
			return err
		}
	} else {
		for _, r := range results {
			fmt.Fprintln(w, r)
		}
	}
	if slices.ContainsFunc(results, func(r hostcheck.Result) bool { return r.Status == hostcheck.Fail }) {
		return errors.New("this host is not ready: apply the remedies of the failed checks")
	}
	return nil
}
