package lazypages

import (
	"bytes"
	"maps"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
)

// A process that was forked off has its memory in common with its parent until one of them writes. Filled one by one, each gets pages of its own,
// and a container with many such processes would not fit into its memory any more. CRIU finds out what is in common when it restores it itself.

// shareMemory has CRIU restore what processes have in common with their parents, if that is more than spare bytes.
func shareMemory(ps map[uint64]*planner, parents map[uint64]uint64, spare uint64) {
	type piece struct{ child, parent, start, end uint64 }
	var all []piece
	sum := uint64(0)
	for _, id := range slices.Sorted(maps.Keys(ps)) {
		child, parent := ps[id], ps[parents[id]]
		if parent == nil {
			continue
		}
		for _, a := range child.areas {
			if _, same := slices.BinarySearchFunc(parent.areas, a, compareAreas); !same {
				continue
			}
			for start, end := range common(child, parent, a.Start/pageSize, (a.End-a.Start)/pageSize) {
				if n := len(all); n > 0 && all[n-1].child == id && all[n-1].end == start {
					all[n-1].end = end
				} else {
					all = append(all, piece{id, parents[id], start, end})
				}
				sum += end - start
			}
		}
	}
	if sum <= spare {
		return
	}
	for _, p := range all {
		for _, id := range []uint64{p.child, p.parent} {
			now := &ps[id].now
			now.remove(p.start, p.end) // another child may have named it
			now.add(span{start: p.start, end: p.end})
		}
	}
}

// common yields the addresses of pages that both have at the same place with the same content.
func common(a, b *planner, first, n uint64) func(func(start, end uint64) bool) {
	return func(yield func(start, end uint64) bool) {
		for r := range runs(a.store, a.late, a.space, first, n) {
			if r.Data == nil {
				continue
			}
			for o := range runs(b.store, b.late, b.space, r.First, r.N) {
				if o.Data != nil && !equalPages(r.Data[(o.First-r.First)*pageSize:], o, yield) {
					return
				}
			}
		}
	}
}

// equalPages yields the pages of a run that data has too. Mostly the store has them in one place, but it does not promise that.
func equalPages(data []byte, run pagestore.Run, yield func(start, end uint64) bool) bool {
	start := run.First * pageSize
	if &data[0] == &run.Data[0] {
		return yield(start, start+run.N*pageSize)
	}
	for at := uint64(0); at < run.N*pageSize; at += pageSize {
		if bytes.Equal(data[at:at+pageSize], run.Data[at:at+pageSize]) && !yield(start+at, start+at+pageSize) {
			return false
		}
	}
	return true
}
