package inherit

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
)

// frozen is what the images say of the processes.
type frozen struct {
	parents map[uint64]uint64
	areas   map[uint64][]pagemap.Area
	pages   map[uint64]*memory.Pages // of those with blocks
}

func readImages(dir string, blocks []*block) (*frozen, error) {
	z := &frozen{areas: map[uint64][]pagemap.Area{}, pages: map[uint64]*memory.Pages{}}
	var err error
	if z.parents, err = pagemap.Parents(filepath.Join(dir, "pstree.img")); err != nil {
		return nil, err
	}
	for id := range z.parents {
		areas, err := pagemap.Areas(filepath.Join(dir, fmt.Sprintf("mm-%d.img", id)))
		if errors.Is(err, fs.ErrNotExist) {
			continue // a zombie
		}
		if err != nil {
			return nil, err
		}
		z.areas[id] = areas
	}
	for _, b := range blocks {
		if _, there := z.areas[b.process]; z.pages[b.process] != nil || !there {
			continue
		}
		m, err := pagemap.Read(filepath.Join(dir, fmt.Sprintf("pagemap-%d.img", b.process)))
		if err != nil {
			return nil, err
		}
		z.pages[b.process] = m.Pages()
	}
	return z, nil
}

// assign notes which mappings are in a room, and have something there.
func (m *Memory) assign(z *frozen, blocks []filled) {
	t := m.table
	t.Processes, t.Mappings = 0, 0
	offsets, sizes, largest := map[uint64]map[pagemap.Area]uint64{}, map[uint64]uint64{}, map[uint64]mapping{}
	for _, b := range blocks {
		id := b.Process
		if offsets[id] == nil {
			offsets[id], sizes[id] = pagemap.Premapped(z.areas[id])
		}
		for _, a := range z.areas[id] {
			offset, ok := offsets[id][a]
			from, in := m.find(id, a.Start, a.End)
			if !ok || !in || !a.Lazy || a.NoHuge && m.huge || a.Start >= b.End || a.End <= b.Start || z.inCommon(id, a) || t.Mappings == uint64(len(t.Mapping)) {
				continue
			}
			delete(offsets[id], a) // another block may be there, too
			g := mapping{Process: id, Address: a.Start, Offset: offset, Size: a.End - a.Start, From: from}
			t.Mapping[t.Mappings] = g
			t.Mappings++
			if g.Size > largest[id].Size {
				largest[id] = g
			}
		}
	}
	for id := range largest {
		for ; id != 0 && !slices.ContainsFunc(t.Process[:t.Processes], func(p process) bool { return p.ID == id }); id = z.parents[id] {
			if t.Processes == uint64(len(t.Process)) {
				t.Mappings = 0 // there are too many ways to go
				return
			}
			t.Process[t.Processes] = process{ID: id, Parent: z.parents[id], Size: sizes[id], Phase: (largest[id].Address - largest[id].Offset) % blockSize}
			t.Processes++
		}
	}
}

// inCommon tells whether a process may share pages of a mapping with its parent or a child: then CRIU makes it from the parent's.
func (z *frozen) inCommon(id uint64, a pagemap.Area) bool {
	has := func(other uint64) bool {
		return slices.ContainsFunc(z.areas[other], func(b pagemap.Area) bool { return a.Start == b.Start && a.End == b.End })
	}
	if has(z.parents[id]) {
		return true
	}
	for child, parent := range z.parents {
		if parent == id && has(child) {
			return true
		}
	}
	return false
}
