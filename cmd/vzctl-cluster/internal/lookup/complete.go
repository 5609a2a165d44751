package lookup

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
)

// completeTime is how long the shell's completion may look for a master: nobody waits longer for a Tab.
const completeTime = 2 * time.Second

// Suggest completes with the words for each object that list returns. When the cluster does not answer there are none.
func Suggest[T any](a *app.Invocation, list func(ctx context.Context, args []string) ([]T, error), words func(T) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) (all []string, _ cobra.ShellCompDirective) {
		a.Timeout = completeTime
		ctx, cancel := context.WithTimeout(cmd.Context(), completeTime)
		defer cancel()
		found, err := list(ctx, args)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		for _, object := range found {
			all = append(all, words(object)...)
		}
		return all, cobra.ShellCompDirectiveNoFileComp
	}
}

// ByPosition completes each operand in its own way, and no further ones.
func ByPosition(each ...cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(each) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return each[len(args)](cmd, args, begun)
	}
}

// CompleteContainers completes CTIDs and names.
func CompleteContainers(a *app.Invocation) cobra.CompletionFunc {
	list := func(ctx context.Context, _ []string) ([]ContainerDoc, error) { return Containers(ctx, a, "", "") }
	return Suggest(a, list, func(d ContainerDoc) []string {
		return append([]string{d.CTID + "\t" + cli.Line(d.Name)}, strings.Fields(d.Name)...)
	})
}

// CompleteNodes completes names of nodes.
func CompleteNodes(a *app.Invocation) cobra.CompletionFunc {
	list := func(ctx context.Context, _ []string) ([]client.NodeStatus, error) {
		return client.Collect(a.API().Nodes(ctx))
	}
	return Suggest(a, list, func(d client.NodeStatus) []string { return []string{d.Name} })
}

// CompletePart completes a container, and then the name of something in it.
func CompletePart(a *app.Invocation, names func(ContainerDoc) []string) cobra.CompletionFunc {
	named := func(ctx context.Context, args []string) ([]ContainerDoc, error) {
		return Containers(ctx, a, args[0], "")
	}
	return ByPosition(CompleteContainers(a), Suggest(a, named, names))
}
