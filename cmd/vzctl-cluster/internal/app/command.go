package app

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Parent makes a command that only has subcommands.
func Parent(use, short string, below ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short}
	cmd.AddCommand(below...)
	return cmd
}

// Hinted is wrong usage with the place to look.
func Hinted(cmd *cobra.Command, text string) error {
	return cli.Errorf(cli.Usage, "%s; see '%s --help'", text, cmd.CommandPath()).Because(cluster.Diagnostic{Code: cluster.CodeSyntax})
}

// Operands makes a check for exactly these operands.
func Operands(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return Hinted(cmd, strings.Join(names[len(args):], " and ")+" missing")
		}
		if len(args) > len(names) {
			return Hinted(cmd, fmt.Sprintf("unexpected operand %q", args[len(names)]))
		}
		if i := slices.Index(args, ""); i >= 0 {
			return Hinted(cmd, names[i]+" is empty")
		}
		return nil
	}
}

// Optional makes a check for at most this one operand.
func Optional(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return Operands(name)(cmd, args)
	}
}

// Failed is an error whose JSON document has details.
func Failed(code cli.Code, details any, format string, args ...any) error {
	e := cli.Errorf(code, format, args...)
	e.Details = details
	return e
}

// AtLeast makes a check for n or more operands.
func AtLeast(n int, missing string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < n {
			return Hinted(cmd, missing)
		}
		return nil
	}
}
