package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/prepared"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// sharedMemory is that of an arriving container. As much as possible is made and filled before the freeze; the rest is filled from the page store under it.
type sharedMemory struct {
	segments *sharedmem.Segments
	prepared *prepared.Set // nil: this CRIU adopts nothing

	// Under the freeze:
	store   *pagestore.Store
	fill    filler
	tmpfs   []*tmpfsFile
	systemV []*sysvSegment
	failure chan error // why CRIU got no answer
}

// followShared begins to fill shared memory as its pages come.
func (t *Restorer) followShared(store *pagestore.Store) {
	if store == nil || t.shared.segments != nil || !t.has(criu.FeatureReadySegments) {
		return
	}
	cfg := sharedmem.Config{
		Cgroup: cgroup.MemoryDir(t.box.Cgroups), Limit: t.memoryLimit(), Owner: int(t.c.IDBase), Command: t.cfg.MemoryAllocator, Failed: t.notPrefilled,
	}
	if t.shared.prepared != nil {
		cfg.Create = t.shared.prepared.Create
	}
	t.shared.segments = sharedmem.Follow(store, cfg)
}

func (t *Restorer) notPrefilled(err error) {
	t.log.Warn("shared memory is made under the freeze", "err", err)
}

// claimShared takes what the images have a use for, frees the rest, and unpacks /dev.
func (t *Restorer) claimShared(ctx context.Context, images string, store *pagestore.Store) (err error) {
	m := &t.shared
	m.store, m.fill = store, func(extents []sharedmem.Extent) error { return t.fillShared(ctx, extents) }
	if m.segments.Stop(); store == nil {
		m.close()
	} else if err := errors.Join(m.claimSystemV(images, t.c.IDBase), m.prepared.Check(images)); err != nil {
		return err
	}
	if err := m.claimTmpfs(filepath.Join(images, tmpfsImage)); err != nil {
		return fmt.Errorf("unpack tmpfs: %w", err)
	}
	complete := sync.OnceFunc(func() {
		if err := m.segments.Complete(store, images); err != nil {
			t.notPrefilled(err)
			m.segments.Close()
			m.segments = nil
		}
	})
	defer complete()
	u := deviceUnpacker{granted: t.box.PortableNodes(), ahead: m.segments}
	t.neighbours, err = u.unpack(filepath.Join(images, devicesImage), t.box.DeviceDir(), store, func(extents []sharedmem.Extent) error {
		complete() // which makes room
		return m.fill(extents)
	})
	return err
}

func (t *Restorer) fillShared(ctx context.Context, extents []sharedmem.Extent) error {
	pages := uint64(0)
	for _, e := range extents {
		pages += e.Pages
	}
	if pages <= sharedmem.FewPages {
		return sharedmem.Write(extents)
	}
	t.log.Info("shared memory is filled under the freeze", "bytes", pages*memory.PageSize)
	return sharedmem.Fill(ctx, extents, cgroup.ChargedDir(t.box.Cgroups, t.box.Init), t.cfg.MemoryAllocator)
}

// offerShared answers the CRIU that restores from dir.
func (t *Restorer) offerShared(dir string) error {
	m := &t.shared
	if err := m.segments.Serve(dir); err != nil { // then CRIU makes it
		t.notPrefilled(err)
	}
	if m.prepared == nil {
		return nil
	}
	unpacked := m.unpacked
	if len(m.tmpfs) == 0 {
		unpacked = nil
	}
	m.failure = make(chan error, 1)
	return m.prepared.Serve(dir, unpacked, func(err error) { m.failure <- err })
}

// why explains a failed restore, or returns nil.
func (m *sharedMemory) why() error {
	select {
	case err := <-m.failure:
		return err
	default:
		return nil
	}
}

// finish fills what is left. The container is restored, and held.
func (m *sharedMemory) finish(init int) error {
	adopted := m.prepared.Adopted(init)
	m.prepared.Close()
	if err := m.finishTmpfs(init); err != nil {
		return fmt.Errorf("unpack tmpfs: %w", err)
	}
	return m.finishSystemV(init, adopted)
}

// close lets go of everything. What CRIU has taken stays the container's.
func (m *sharedMemory) close() {
	m.segments.Close()
	m.prepared.Close()
	m.segments, m.prepared = nil, nil
	for _, f := range m.tmpfs {
		f.ahead.drop()
	}
	for _, s := range m.systemV {
		s.ahead.drop()
	}
}

// prefilled is a file's content as it was made before the freeze. The zero value is none.
type prefilled struct {
	f       *os.File
	missing []memory.Run
}

// takePrefilled takes the segment that has some runs, if fits accepts it.
func takePrefilled(from *sharedmem.Segments, runs []memory.Run, fits func(memory.Segment) bool) prefilled {
	if len(runs) == 0 {
		return prefilled{}
	}
	pages, id := &memory.Pages{}, runs[0].Space.ID
	for _, r := range runs {
		pages.Add(r.First, r.Pages)
	}
	f, missing := from.Take(id, pages, fits)
	return prefilled{f, runsOf(id, missing)}
}

func runsOf(segment uint64, pages *memory.Pages) (runs []memory.Run) {
	for first, n := range pages.Runs() {
		runs = append(runs, memory.Run{Space: memory.Space{Shared: true, ID: segment}, First: first, Pages: n})
	}
	return runs
}

// become makes it the file of c, which then waits only for what is missing.
func (p *prefilled) become(c *copiedFile) {
	c.f, c.runs, p.f = p.f, p.missing, nil
}

// replace puts it in the place of c, which is open and has a name in dir. If that is not possible it is freed, and c stays as it is.
func (p *prefilled) replace(c *copiedFile, dir int, name string) error {
	if p.f == nil {
		return nil
	}
	defer p.drop()
	done, err := prepared.Replace(dir, name, p.f)
	if done {
		c.f.Close()
		p.become(c)
	}
	return err
}

func (p *prefilled) drop() {
	p.f.Close()
	p.f = nil
}
