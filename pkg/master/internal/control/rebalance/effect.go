package rebalance

import (
	"maps"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Effect tells how full the nodes of the steps are before and after them, by the figures that they were planned with. It is empty
// while the store format cannot keep it.
func Effect(st *store.State, s scheduler.Snapshot, steps []cluster.PlanStep) []cluster.PlanNode {
	if st.FormatInForce() < cluster.Format4 {
		return nil
	}
	nodes, ends := map[string]*cluster.PlanNode{}, map[string]string{}
	for _, step := range steps {
		nodes[step.From], nodes[step.To] = &cluster.PlanNode{Name: step.From}, &cluster.PlanNode{Name: step.To}
		ends[step.CTID] = step.To
	}
	add := func(to *cluster.NodeFill, need cluster.Resources, l scheduler.Load) {
		to.Reserved = to.Reserved.Add(need)
		to.CPUMilli += uint64(l.CPU * 1000)
		to.MemoryBytes += uint64(l.Memory)
	}
	for _, n := range s.Nodes {
		if p := nodes[n.Name]; p != nil {
			add(&p.Before, cluster.Resources{}, n.Load)
			p.Capacity, p.After = n.Capacity, p.Before
		}
	}
	for _, c := range s.Containers {
		end, moves := ends[c.ID]
		if !moves {
			end = c.Node
		}
		if p := nodes[c.Node]; p != nil {
			add(&p.Before, c.Need, c.Load)
		}
		if p := nodes[end]; p != nil {
			add(&p.After, c.Need, c.Load)
		}
	}
	var out []cluster.PlanNode
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		out = append(out, *nodes[name])
	}
	return out
}
