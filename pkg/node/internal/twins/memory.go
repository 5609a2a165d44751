package twins

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// space is the pages of a twin or of shared memory.
type space struct {
	id   memory.Space
	has  *memory.Pages // as the store had them at the last update of copy
	copy pagestore.Copy
	sink
}

// sink is where they are.
type sink interface {
	write(first uint64, content []byte) error
	// expect comes before the writing of pages that it does not have.
	expect(pages *memory.Pages) error
	drop(first, n uint64) error
	// takes tells how many pages from one on may be written before the last dump names them.
	takes(page uint64) uint64
	close()
}

func (s *Set) newSpace(id memory.Space, has *memory.Pages, to sink) (*space, error) {
	p := &space{id: id, has: memory.PagesOf(has.Runs()), sink: to}
	return p, s.cfg.Store.Update(id, &p.copy, func([]pagestore.Change) error { return nil })
}

// within yields the runs of a set among n pages from first on.
func within(set *memory.Pages, first, n uint64) iter.Seq2[uint64, uint64] {
	return func(yield func(first, n uint64) bool) {
		const many = 1 << 20 // an area can be far larger than its set
		if n > many {
			for at, length := range set.Runs() {
				if from, to := max(at, first), min(at+length, first+n); from < to && !yield(from, to-from) {
					return
				}
			}
			return
		}
		for n > 0 {
			in, length := set.Run(first, n)
			if in && !yield(first, length) {
				return
			}
			first, n = first+length, n-length
		}
	}
}

func (p *space) forget(first, n uint64) {
	gone := memory.PagesOf(within(p.has, first, n))
	for first, n := range gone.Runs() {
		p.has.Remove(first, n)
	}
}

// zeros is a source of them. It is never written to.
var zeros = make([]byte, pagestore.BlockPages*memory.PageSize)

// put writes n pages, which are zeros if there is no content.
func (p *space) put(first, n uint64, content []byte) error {
	if content != nil {
		return p.write(first, content[:n*memory.PageSize])
	}
	for ; n > pagestore.BlockPages; first, n = first+pagestore.BlockPages, n-pagestore.BlockPages {
		if err := p.write(first, zeros); err != nil {
			return err
		}
	}
	return p.write(first, zeros[:n*memory.PageSize])
}

// update writes the pages that have changed in the store. With grow, also those that it has not had and may take.
func (p *space) update(store *pagestore.Store, grow bool) error {
	return store.Update(p.id, &p.copy, func(changes []pagestore.Change) error {
		for _, c := range changes {
			for page, end := c.First, c.First+c.Pages; page < end; {
				wanted, n := p.has.Run(page, end-page)
				if !wanted && grow {
					room := p.takes(page)
					wanted, n = room > 0, min(n, max(room, 1))
				}
				var content []byte
				if c.Content != nil {
					content = c.Content[(page-c.First)*memory.PageSize:]
				}
				if wanted {
					if err := p.put(page, n, content); err != nil {
						return err
					}
					p.has.Add(page, n)
				}
				page += n
			}
		}
		return nil
	})
}

// complete leaves it with exactly these pages, as the sealed store has them. nil: those that it has.
func (p *space) complete(store *pagestore.Store, named *memory.Pages) error {
	if p.copy.Only = named; named == nil {
		return p.update(store, false)
	}
	for first, n := range p.has.Except(named) {
		if err := p.drop(first, n); err != nil {
			return err
		}
	}
	fresh := memory.PagesOf(named.Except(p.has))
	if err := errors.Join(p.update(store, false), p.expect(fresh)); err != nil {
		return err
	}
	for first, n := range fresh.Runs() {
		for r := range store.Runs(p.id, first, n) {
			if r.Missing {
				return r.NeverArrived()
			}
			if err := p.put(r.First, r.N, r.Data); err != nil {
				return err
			}
		}
	}
	return nil
}

// Follow gives the twins the pages that have come into the store, so that few are left for the freeze.
func (s *Set) Follow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	update := func(p *space) {
		if s.spoiled == nil && !s.closed {
			s.spoiled = p.update(s.cfg.Store, true)
		}
	}
	for _, t := range s.twins {
		update(t.memory)
	}
	for _, segment := range s.segments {
		update(segment)
	}
}

// apart tells whether a twin needs nothing of an update but the content of pages that it has, and its arguments.
func (u *Update) apart(t *twin) bool {
	return u.last.processes[t.pid] == nil && t.memory.has.Len() == t.pages.Len() && u.tables[t.pid] == nil
}

// completeTwins gives CRIU no order for those that are apart.
func (u *Update) completeTwins(twins []*twin, apart bool) error {
	for _, t := range twins {
		var named *memory.Pages
		if !apart {
			named = cmp.Or(u.last.processes[t.pid], t.process).pages
		}
		if err := t.memory.complete(u.cfg.Store, named); err != nil {
			return fmt.Errorf("memory of %s: %w", t.name(), err)
		}
	}
	return nil
}

func (u *Update) completeSegments() error {
	for id, named := range u.last.segments {
		if err := u.segments[id].complete(u.cfg.Store, named); err != nil {
			return fmt.Errorf("shared memory %d: %w", id, err)
		}
	}
	return nil
}

// privateMemory is that of a twin.
type privateMemory struct {
	set *Set
	*twin
	reserved []reservation // ascending; nil: not listed yet
}

// reservation is bytes in which a twin differs from its original.
type reservation struct {
	span
	content []byte // nil: they are the kernel's
}

// listReserved finds the processor's numbers in each area for restartable sequences. It also finds the lists of robust mutexes, which are
// empty until CRIU lets go: the end of a twin would else release mutexes in the container's files.
func (m *privateMemory) listReserved() {
	m.reserved = []reservation{}
	for _, t := range m.threads {
		core := t.core.GetThreadCore()
		if at := core.GetRseqEntry().GetRseqAbiPointer(); at != 0 {
			m.reserved = append(m.reserved, reservation{span: span{at, at + 8}}, reservation{span: span{at + 20, at + 28}})
		}
		if at := core.GetFutexRla(); at != 0 && core.GetFutexRlaLen() == 24 {
			m.reserved = append(m.reserved, reservation{span{at, at + 8}, inject.Bytes(&at)}, reservation{span{at + 16, at + 24}, zeros[:8]})
		}
	}
	slices.SortFunc(m.reserved, func(a, b reservation) int { return cmp.Compare(a.start, b.start) })
}

func (m *privateMemory) write(first uint64, content []byte) error {
	if m.reserved == nil {
		m.listReserved()
	}
	start := first * memory.PageSize
	at, end := start, start+uint64(len(content))
	i, _ := slices.BinarySearchFunc(m.reserved, start+1, func(r reservation, after uint64) int { return cmp.Compare(r.end, after) })
	for _, r := range m.reserved[i:] {
		from, to := max(r.start, at), min(r.end, end)
		if from >= end {
			break
		}
		if from >= to {
			continue
		}
		err := m.poke(at, content[at-start:from-start])
		if err == nil && r.content != nil {
			err = m.poke(from, r.content[from-r.start:to-r.start])
		}
		if at = to; err != nil {
			return err
		}
	}
	return m.poke(at, content[at-start:])
}

func (m *privateMemory) poke(at uint64, content []byte) error {
	if len(content) == 0 {
		return nil
	}
	n, _ := unix.ProcessVMWritev(m.hosts[0], []unix.Iovec{{Base: &content[0], Len: uint64(len(content))}}, []unix.RemoteIovec{{Base: uintptr(at), Len: len(content)}}, 0)
	if n = max(n, 0); n == len(content) {
		return nil
	}
	mem, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", m.hosts[0]), os.O_WRONLY, 0) // which also writes what the program may not
	if err != nil {
		return err
	}
	_, err = mem.WriteAt(content[n:], int64(at)+int64(n))
	return errors.Join(err, mem.Close())
}

func (*privateMemory) expect(*memory.Pages) error { return nil }

func (m *privateMemory) drop(first, n uint64) error {
	return m.set.thread(m.twin, 0).do(unix.SYS_MADVISE, first*memory.PageSize, n*memory.PageSize, unix.MADV_DONTNEED)
}

func (m *privateMemory) takes(page uint64) uint64 {
	if a := m.areaAt(page * memory.PageSize); a != nil && plain(a) && a.GetProt()&unix.PROT_WRITE != 0 {
		return a.GetEnd()/memory.PageSize - page
	}
	return 0
}

func (*privateMemory) close() {}
