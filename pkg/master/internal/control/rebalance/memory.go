package rebalance

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Memory is not waited for as CPU load is: a node that has too little of it kills.
const (
	// memoryLooks is how often memory is looked at for each look at the balance.
	memoryLooks = 6
	// relieved is the share of its memory that a node is brought down to, so that the next growth is not the next plan.
	relieved = cluster.MemoryHighWater - 0.1
	// leastShare is how much of its node's memory a container must use to be worth a move.
	leastShare = 0.001
	// pressureLasts is for how long the average of a node's memory pressure outlasts its cause.
	pressureLasts = 90 * time.Second
	// margin is by how much a target that is hot itself must stay below its source.
	margin = 0.05
)

// short returns the nodes whose memory in use is above the high water.
func (ctl *Controller) short(st *store.State) map[string]placement.Memory {
	seen, _ := ctl.Reports.Snapshot()
	all := map[string]placement.Memory{}
	for range st.Nodes().Where(func(n *cluster.Node) bool {
		m := placement.MemoryOf(n.Info.Capacity, seen.Nodes[n.Name])
		if m.Pressed && justRelieved(st, n.Name) {
			m = m.Unpressed()
		}
		if n.State == cluster.NodeOnline && m.Share() > cluster.MemoryHighWater {
			all[n.Name] = m
		}
		return false // keeps none, so none is copied
	}) {
	}
	return all
}

func (ctl *Controller) critical(st *store.State, node string) bool {
	n, _ := st.Nodes().Get(node)
	return placement.MemoryOf(n.Info.Capacity, ctl.Reports.Of(node).Nodes[node]).Share() >= cluster.MemoryCritical
}

func justRelieved(st *store.State, node string) bool {
	for m := range st.MigrationsOf(node) {
		if m.Source == node && m.Phase == cluster.PhaseDone && m.Plan != "" && !cluster.Come(m.Changed.Add(pressureLasts), time.Now(), pressureLasts) {
			return true
		}
	}
	return false
}

// shortage describes the first few.
func shortage(short map[string]placement.Memory) string {
	const named = 3
	var parts []string
	for _, node := range slices.Sorted(maps.Keys(short))[:min(len(short), named)] {
		parts = append(parts, fmt.Sprintf("node %s is hot: %v", node, short[node]))
	}
	if len(short) > named {
		parts = append(parts, fmt.Sprintf("so are %d more", len(short)-named))
	}
	return strings.Join(parts, "; ")
}

// relieve plans moves off the nodes that are short of memory. From a critical one neither the budget, a cooldown nor the downtime goal
// holds them back.
func relieve(st *store.State, v balance.View, short map[string]placement.Memory, now time.Time) *scheduler.Plan {
	critical := func(node string) bool { return short[node].Share() >= cluster.MemoryCritical }
	hurried, budget := v.Settings, v.Settings.Budget-v.History.Moved
	hurried.Cooldown, hurried.Downtime = 0, math.MaxInt64
	pressing := balance.Remember(slices.Collect(st.Migrations().Values()), hurried, now)
	s, used, full := v.Snapshot, map[string]float64{}, map[string]float64{}
	for _, n := range s.Nodes {
		used[n.Name], full[n.Name] = n.Load.Memory, max(n.Full.Memory, 1)
	}
	s.Containers = slices.Clone(s.Containers)
	uses := map[string]float64{}
	for i := range s.Containers {
		c, held := &s.Containers[i], v.History.Fixed
		if used[c.Node] += c.Load.Memory; critical(c.Node) {
			held = pressing.Fixed
		}
		if _, hot := short[c.Node]; !hot || held[c.ID] != "" || budget <= 0 && !critical(c.Node) || c.Load.Memory < leastShare*full[c.Node] {
			c.Fixed = "stays"
		}
		uses[c.ID], c.Avoid = c.Load.Memory, v.History.Avoid[c.ID]
	}
	prof := balance.Profile(v.Settings)
	for i := range prof.Dims {
		if prof.Dims[i].High = 0; prof.Dims[i].Name == "memory use" {
			prof.Dims[i].High = relieved
		}
	}
	found := scheduler.Balance(scheduler.NewModelFor(s, prof), scheduler.Options{Seed: v.Seed, MaxMoves: maxSteps, Stop: v.Stop, Cost: balance.Cost(v.History), Effort: -1})
	var moves []scheduler.Move
	for _, m := range found.Moves {
		from, to := used[m.From]/full[m.From], (used[m.To]+uses[m.Container])/full[m.To]
		urgent := critical(m.From) && from > cluster.MemoryHighWater
		if from <= relieved || budget <= 0 && !urgent || to > cluster.MemoryHighWater && (!urgent || to > from-margin) {
			continue
		}
		used[m.From], used[m.To], budget = used[m.From]-uses[m.Container], used[m.To]+uses[m.Container], budget-1
		m.Why = fmt.Sprintf("memory use of %s is at %.0f%%", m.From, 100*from)
		moves = append(moves, m)
	}
	return replay(v, moves)
}

// replay makes a plan of moves that were chosen by another measure than the objective.
func replay(v balance.View, moves []scheduler.Move) *scheduler.Plan {
	if len(moves) == 0 {
		return nil
	}
	m := scheduler.NewModelFor(v.Snapshot, balance.Profile(v.Settings))
	p := &scheduler.Plan{Before: m.Objective(), Moves: moves}
	for i := range moves {
		c, _ := m.Container(moves[i].Container)
		moves[i].Name, moves[i].Cost, c.Node = c.Name, balance.Cost(v.History).Predict(c), moves[i].To
		m.SetContainer(c)
		moves[i].After = m.Objective()
		p.After = moves[i].After
	}
	return p
}
