package placement

import (
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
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
				a.model.SetNode(a.node(n))
			}
		}
		a.mu.Unlock()
	}
}

func P95(f load.Figures) cluster.Load  { return f.P95 }
func Mean(f load.Figures) cluster.Load { return f.Mean }

// Snapshot is the cluster as the scheduler sees it, with what is really used.
func Snapshot(st *store.State, figures load.Snapshot, of func(load.Figures) cluster.Load, overcommit float64) scheduler.Snapshot {
	var nodes []cluster.Node
	for n := range st.Nodes().All() {
		nodes = append(nodes, n)
	}
	var cts []cluster.Container
	for c := range st.Containers().All() {
		cts = append(cts, c)
	}
	var migs []cluster.Migration
	for m := range st.Migrations().All() {
		if !m.Closed {
			migs = append(migs, m)
		}
	}
	s := scheduler.NewSnapshot(nodes, cts, migs, overcommit)
	each := func(all map[string]load.Figures) map[string]cluster.Load {
		out := make(map[string]cluster.Load, len(all))
		for k, f := range all {
			out[k] = of(f)
		}
		return out
	}
	s.Measure(each(figures.Containers), each(figures.Whole))
	return s
}
