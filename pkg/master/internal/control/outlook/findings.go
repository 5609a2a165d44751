package outlook

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

var remedies = map[cluster.StuckCause]string{
	cluster.StuckByRoom:     "add a node, or lower what containers reserve or use",
	cluster.StuckByRules:    "add a node, change the rule, or let it be broken with 'vzctl-cluster placement set relax=RULE'",
	cluster.StuckByCPU:      "add a node with such a CPU, or give the containers --fallback restart",
	cluster.StuckByKernel:   "upgrade the other nodes, or give the containers --fallback restart",
	cluster.StuckByBlockers: "remove the cause, or give the container a --fallback",
	cluster.StuckByNodes:    "add, restore or uncordon a node that has its storage and networks",
}

// Findings names the nodes that could not be emptied live, and those that are short of memory. Failovers have findings by container.
func (a *Answer) Findings(st *store.State, seen session.Snapshot) (all []cluster.Finding) {
	severity := cluster.Note
	if record.Placement(st).SpareNodes > 0 {
		severity = cluster.Problem
	}
	unknown := 0
	for c := range st.Containers().Values() {
		if c.Spec.HA && a.Containers[c.CTID].Node != c.Node {
			unknown++
		}
	}
	if unknown > 0 || a.rev < st.Rev() && st.Containers().Len() <= Small {
		all = append(all, cluster.Finding{Code: "outlook-behind", Severity: cluster.Note, Object: "cluster", Passing: true, Do: "repeat the command in a moment",
			Text: fmt.Sprintf("whether nodes could be emptied or lost is not known for the latest changes; %d containers with high availability were not checked", unknown)})
	}
	for _, n := range a.Nodes {
		if e := n.Evacuation; e.Stuck > 0 && (st.Nodes().Len() > 1 || severity == cluster.Problem) {
			all = append(all, cluster.Finding{Code: "not-evacuable", Severity: severity, Object: "node " + n.Node, Passing: severity == cluster.Problem, Do: remedies[e.Cause],
				Text: fmt.Sprintf("%d of its %d containers could not leave it live (%s): %s", e.Stuck, e.Containers, e.Cause, e.Reason)})
		}
	}
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.State.Reporting() }) {
		if m := placement.MemoryOf(n.Info.Capacity, seen.Nodes[n.Name]); m.Share() >= cluster.MemoryCritical {
			all = append(all, cluster.Finding{Code: "memory-short", Severity: cluster.Problem, Object: "node " + n.Name, Passing: true, Text: m.String(),
				Do: "move containers away with 'vzctl-cluster rebalance -X', or stop some; 'vzctl-cluster rebalance set mode=auto' acts by itself"})
		}
	}
	return all
}
