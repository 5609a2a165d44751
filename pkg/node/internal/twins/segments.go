package twins

import (
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/memfd"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// sharedMemory is a segment, or a large file in a tmpfs. It is opened when it first changes.
type sharedMemory struct {
	set  *Set
	open func() (*os.File, error)
	f    *os.File
}

func (m *sharedMemory) file() (_ *os.File, size int64, err error) {
	if m.f == nil {
		if m.f, err = m.open(); err != nil {
			return nil, 0, err
		}
	}
	var st unix.Stat_t
	err = unix.Fstat(int(m.f.Fd()), &st)
	return m.f, st.Size, err
}

// write leaves out what lies beyond the end: see [Update.CompleteFile].
func (m *sharedMemory) write(first uint64, content []byte) error {
	f, size, err := m.file()
	if at := int64(first * memory.PageSize); err == nil && at < size {
		_, err = f.WriteAt(content[:min(int64(len(content)), size-at)], at)
	}
	return err
}

func (m *sharedMemory) expect(pages *memory.Pages) error {
	if pages.Len() <= sharedmem.FewPages {
		return nil
	}
	f, size, err := m.file()
	if err != nil {
		return err
	}
	var all []sharedmem.Extent
	for first, n := range within(pages, 0, uint64(size)/memory.PageSize) {
		all = append(all, sharedmem.Extent{To: f, First: first, Pages: n})
	}
	return m.set.cfg.Allocate(all)
}

func (m *sharedMemory) drop(first, n uint64) error {
	f, _, err := m.file()
	if err != nil {
		return err
	}
	return os.NewSyscallError("fallocate", unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(first*memory.PageSize), int64(n*memory.PageSize)))
}

func (*sharedMemory) takes(uint64) uint64 { return 0 }

func (m *sharedMemory) close() {
	m.f.Close()
	m.f = nil
}

// AddFile has a file in memory, which was restored with these pages of a segment, follow the store. It comes just after Stand.
func (s *Set) AddFile(segment uint64, pages *memory.Pages, open func() (*os.File, error)) (err error) {
	s.segments[segment], err = s.newSpace(memory.Space{Shared: true, ID: segment}, pages, &sharedMemory{set: s, open: open})
	return err
}

// CompleteFile is for [Hooks.Filled]. It gives such a file its last size and pages.
func (u *Update) CompleteFile(segment uint64, pages *memory.Pages, was, size int64) error {
	p := u.segments[segment]
	if size != was {
		f, _, err := p.sink.(*sharedMemory).file()
		if err == nil {
			err = f.Truncate(size)
		}
		if err != nil {
			return err
		}
		p.has.Remove(uint64(min(was, size))/memory.PageSize, 1) // it had only a part of that
	}
	return p.complete(u.cfg.Store, pages)
}

// findSegments finds a way to each that CRIU's images list.
func (s *Set) findSegments() error {
	ways := map[uint64]func() (*os.File, error){}
	through := func(link func() (string, error)) func() (*os.File, error) {
		return func() (*os.File, error) {
			path, err := link()
			if err != nil {
				return nil, err
			}
			return os.OpenFile(path, os.O_RDWR, 0)
		}
	}
	ofMemfd := map[uint32]uint64{}
	if raw := s.early.rest["memfd.img"]; raw != nil {
		inodes, err := criuimg.Decode(raw, &memfd.MemfdInodeEntry{})
		if err != nil {
			return err
		}
		for _, i := range inodes {
			ofMemfd[uint32(i.GetInodeId())] = uint64(i.GetShmid())
		}
	}
	for _, t := range s.twins {
		for fd, e := range t.fds {
			if f := s.early.files[e.GetId()].GetMemfd(); f != nil {
				ways[ofMemfd[f.GetInodeId()]] = through(func() (string, error) { return t.descriptorLink(fd), nil })
			}
		}
		for _, a := range t.mm.Vmas {
			mapped := through(func() (string, error) { return t.mappingLink(a.GetStart()) })
			if a.GetStatus()&areaMemfd != 0 {
				ways[ofMemfd[s.early.files[uint32(a.GetShmid())].GetMemfd().GetInodeId()]] = mapped
			} else if a.GetStatus()&(areaSharedAnonymous|areaSystemV) == areaSharedAnonymous {
				ways[a.GetShmid()] = mapped
			}
		}
	}
	for id, pages := range s.early.segments {
		open := ways[id]
		if open == nil {
			open = func() (f *os.File, err error) {
				err = sysvshm.Inside(s.guest.Init, func() (err error) { f, err = sysvshm.Open(int(id)); return err })
				return f, err
			}
		}
		if err := s.AddFile(id, pages, open); err != nil {
			return err
		}
	}
	return nil
}

// compareSegments also opens those that may be out of reach once the twins' mappings and descriptors have changed.
func (u *Update) compareSegments() error {
	if was, now := slices.Sorted(maps.Keys(u.early.segments)), slices.Sorted(maps.Keys(u.last.segments)); !slices.Equal(was, now) {
		return fmt.Errorf("it had %d segments of shared memory, and has %d others", len(was), len(now))
	}
	if len(u.remap) == 0 {
		return nil
	}
	for id := range u.last.segments {
		_, _, _ = u.segments[id].sink.(*sharedMemory).file() // only one that has changed is needed
	}
	return nil
}
