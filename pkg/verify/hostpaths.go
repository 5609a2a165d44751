package verify

import (
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// hostPaths finds containers whose node lacks one of their directories or devices, and the nodes to which they cannot go for that reason.
func hostPaths(s *Snapshot, f found) {
	const maxNamed = 5
	for c := range s.containers {
		if len(c.Spec.Binds)+len(c.Spec.Devices) == 0 {
			continue
		}
		needs, moves := c.HostPaths(), len(c.Pins()) == 0
		var others []string
		for _, n := range s.Nodes {
			switch why := cluster.UnmetPaths(needs, n.Info.Paths); {
			case why == "" || !n.State.Reporting():
			case n.Name == c.Node:
				for _, b := range c.PathBlockers(n.Info.Paths...) {
					f(cluster.Finding{Code: "host-path-missing", Object: title(*c), Text: "it cannot be started: " + b.Reason, Do: b.Remedy, Passing: true})
				}
			case len(others) < maxNamed && (n.Name == c.Replica.Node || moves && n.Labels[cluster.PoolLabel] == c.Spec.Rules.Pool):
				others = append(others, n.Name+" ("+why+")")
			}
		}
		if len(others) > 0 {
			f(cluster.Finding{Code: "host-path-elsewhere", Severity: cluster.Note, Object: title(*c), Text: "it could not run on " + strings.Join(others, ", "),
				Do: "mount the directory or load the kernel module there, if it is to move or fail over to such a node"})
		}
	}
}
