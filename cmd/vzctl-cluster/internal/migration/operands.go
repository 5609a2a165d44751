package migration

import (
	"context"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
)

// splitTarget reads two operands: CTID NODE, vzmigrate's NODE CTID, or two containers. It refuses a name that is neither, since a
// mistyped target must not send the other container to a node of the scheduler's choice.
func splitTarget(ctx context.Context, a *app.Invocation, args []string) (containers []string, target string, err error) {
	nodes, err := client.Collect(a.API().Nodes(ctx))
	if err != nil {
		return nil, "", err
	}
	for i, operand := range slices.Backward(args) {
		isNode := slices.ContainsFunc(nodes, func(n client.NodeStatus) bool { return n.Name == operand })
		for name := range strings.SplitSeq(operand, ",") {
			c, err := lookup.Container(ctx, a, name)
			switch unknown := client.Is(err, cli.NotFound) || client.Is(err, cli.Usage); {
			case unknown && isNode:
				return []string{args[1-i]}, name, nil
			case unknown:
				return nil, "", cli.Errorf(cli.NotFound, "%q is neither a node nor a container; see 'node list' and 'list -a'", name)
			case err != nil:
				return nil, "", err
			case isNode:
				return nil, "", cli.Errorf(cli.Usage, "%q is both a node and a container; write '%s --to %[1]s' for the node, or '%[2]s,%[3]s' for the container", name, args[1-i], c.CTID)
			}
		}
	}
	return args, "", nil
}
