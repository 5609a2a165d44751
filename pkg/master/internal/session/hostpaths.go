package session

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// pathCache keeps the paths on which all nodes are to report.
type pathCache struct {
	mu    sync.Mutex
	st    *store.State
	paths []string
}

// of returns them as of st, or later.
func (c *pathCache) of(st *store.State) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.st != nil && st.Rev() <= c.st.Rev() {
		return c.paths
	}
	if c.st == nil || pathsTouched(c.st, st) {
		c.paths = neededPaths(st)
	}
	c.st = st
	return c.paths
}

func pathsTouched(old, st *store.State) bool {
	changed := func(now cluster.Container) bool {
		was, _ := old.Containers().Get(now.CTID)
		return !slices.Equal(was.Spec.Binds, now.Spec.Binds) || !slices.Equal(was.Spec.Devices, now.Spec.Devices)
	}
	put, gone := st.Containers().Since(old.Containers())
	return slices.ContainsFunc(put, changed) || slices.ContainsFunc(gone, func(ctid string) bool { return changed(cluster.Container{CTID: ctid}) })
}

// neededPaths lists as many as a node's record holds, first those that most containers which can move need.
func neededPaths(st *store.State) []string {
	movers := map[string]int{}
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return len(c.Spec.Binds)+len(c.Spec.Devices) > 0 }) {
		moves := 1 - min(len(c.Pins()), 1)
		for _, p := range c.HostPaths() {
			movers[p.Path] += moves
		}
	}
	all := slices.SortedFunc(maps.Keys(movers), func(a, b string) int { return cmp.Or(movers[b]-movers[a], cmp.Compare(a, b)) })
	return slices.Sorted(slices.Values(all[:min(len(all), cluster.MaxHostPaths)]))
}

// BoundedPaths cuts what an agent says of its paths to what a record may hold.
func BoundedPaths(all []cluster.HostPath) (out []cluster.HostPath) {
	room := 24 << 10
	for _, p := range all[:min(len(all), cluster.MaxHostPaths)] {
		if room -= len(p.Path) + len(p.ID) + len(p.Options); room >= 0 {
			p.ID, p.Options = record.ClipText(p.ID), record.ClipText(p.Options)
			out = append(out, p)
		}
	}
	return out
}
