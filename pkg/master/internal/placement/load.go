package placement

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// MeasurePeriod is how often the allocator takes new figures of the real load.
	MeasurePeriod = time.Minute
	// measureBatch is how many containers get theirs before placements may go on.
	measureBatch = 1000
)

// Measure takes new figures of the real load, a part at a time.
func (a *Allocator) Measure(figures load.Snapshot) {
	if a.mirror != nil {
		defer a.mirror.Measure(figures)
	}
	a.mu.Lock()
	a.figures = figures
	a.mu.Unlock()
	for ctids := range slices.Chunk(slices.Collect(maps.Keys(figures.Containers)), measureBatch) {
		a.mu.Lock()
		for _, ctid := range ctids {
			if c, ok := a.at.Containers().Get(ctid); ok {
				a.model.SetContainer(a.container(c))
			}
		}
		a.mu.Unlock()
	}
	for names := range slices.Chunk(slices.Collect(maps.Keys(figures.Hosts)), measureBatch) {
		a.mu.Lock()
		for _, name := range names {
			if n, ok := a.at.Nodes().Get(name); ok {
				a.setHost(a.node(n))
			}
		}
		a.mu.Unlock()
	}
}

func P95(f load.Figures) cluster.Load  { return f.P95 }
func Mean(f load.Figures) cluster.Load { return f.Mean }

// Snapshot is the cluster as the scheduler sees it, with what is really used and what jobs have reserved. It takes no lock.
func (a *Allocator) Snapshot(st *store.State, figures load.Snapshot, of func(load.Figures) cluster.Load) scheduler.Snapshot {
	nodes := slices.Collect(st.Nodes().Values())
	cts := slices.AppendSeq(make([]cluster.Container, 0, st.Containers().Len()), st.Containers().Values())
	var migs []cluster.Migration
	for m := range st.Migrations().All() {
		if !m.Closed {
			migs = append(migs, m)
		}
	}
	s := scheduler.NewSnapshot(nodes, cts, migs, a.overcommit)
	layout, _ := st.Settings().Get(cluster.SettingLayout)
	joins, _ := st.Settings().Get(cluster.SettingNewContainers)
	s.Defaults = scheduler.Defaults{Layout: layout.Layout.Stored(), Network: joins.Network}
	seen, _ := a.reports.Snapshot()
	set, memory := record.Placement(st), make(map[string]scheduler.Container, len(cts))
	claimed := map[string]string{}
	for c, to := range pendingMoves(st) {
		claimed[c.CTID] = to
	}
	for i, stored := range cts { // they come first, in this order
		c := s.Containers[i].Using(stored, diskUsed(seen, stored))
		c.Need.MemoryBytes, c.Load.Memory = set.Guarantee(stored.Spec), float64(a.memoryOf(stored, seen.Nodes[c.Node], set))
		memory[c.ID] = c
		if to, ok := claimed[c.ID]; ok {
			s.Containers = append(s.Containers, reservation(c, to))
			c = c.Claimed("is to be moved by a maintenance job")
		}
		s.Containers[i] = c
	}
	each := func(all map[string]load.Figures) map[string]cluster.Load {
		out := make(map[string]cluster.Load, len(all))
		for k, f := range all {
			out[k] = of(f)
		}
		return out
	}
	s.Measure(each(figures.Containers), each(figures.Whole))
	for i := range s.Containers {
		c := &s.Containers[i]
		ctid, _, _ := strings.Cut(c.ID, "@") // a reservation takes what its container does
		if own, ok := memory[ctid]; ok {
			c.Need.MemoryBytes, c.Load.Memory = own.Need.MemoryBytes, own.Load.Memory
		}
	}
	var most scheduler.Load
	for i, n := range s.Nodes {
		s.Nodes[i] = reported(n, seen.Nodes[n.Name])
		most.Disk, most.Net = max(most.Disk, s.Nodes[i].Full.Disk), max(most.Net, s.Nodes[i].Full.Net)
	}
	for i := range s.Nodes { // one that has never been busy would else seem to take any load
		full := &s.Nodes[i].Full
		full.Disk, full.Net = cmp.Or(full.Disk, most.Disk), cmp.Or(full.Net, most.Net)
	}
	return s
}
