package twins

import (
	"bytes"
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

// forget takes the pages between two addresses from a set.
func forget(set *memory.Pages, start, end uint64) {
	first, n := pagesOf(start, end)
	for first, n := range memory.PagesOf(within(set, first, n)).Runs() {
		set.Remove(first, n)
	}
}

// stored is a process's memory between two addresses, as far as the store has it.
func (s *Set) stored(pid int, start, end uint64) []byte {
	first, n := pagesOf(start, end)
	content, wanted := make([]byte, end-start), pagestore.Copy{Only: &memory.Pages{}}
	wanted.Only.Add(first, n)
	for block := first / pagestore.BlockPages; block <= (first+n-1)/pagestore.BlockPages; block++ {
		_ = s.cfg.Store.UpdateBlock(memory.Space{ID: uint64(pid)}, block, &wanted, func(changes []pagestore.Change) error { // then it has none
			for _, c := range changes {
				copy(content[(c.First-first)*memory.PageSize:], c.Content)
			}
			return nil
		})
	}
	return content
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

func (u *Update) completeSleepers() error {
	for _, c := range u.changes {
		if !c.apart {
			continue
		}
		if err := c.twin.memory.complete(u.cfg.Store, nil); err != nil {
			return fmt.Errorf("memory of %s: %w", c.now.name(), err)
		}
	}
	return nil
}

// completePages is for a twin that has its last mappings. A child goes on sharing the pages that its parent has too.
func (u *Update) completePages(c *change) error {
	p, named := c.twin.memory, c.now.pages
	spoil := func(page uint64) {
		if named.Has(page) {
			p.has.Remove(page, 1)
		} else if a := c.now.areaAt(page * memory.PageSize); a != nil && a.GetFlags()&unix.MAP_SHARED == 0 {
			p.has.Add(page, 1)
		}
	}
	had, has := reservations(c.twin.process), reservations(c.now)
	if c.parent != nil && !c.execs {
		had = reservations(c.parent.now)
		for first, n := range memory.PagesOf(p.has.Runs()).Runs() {
			for first, n := range within(named, first, n) {
				u.eachUnlike(c, first, n, spoil)
			}
		}
	} else if slices.EqualFunc(had, has, func(a, b reservation) bool { return a.span == b.span }) {
		had = nil
	}
	if had != nil {
		for _, r := range slices.Concat(had, has) {
			spoil(r.start / memory.PageSize)
			spoil((r.end - 1) / memory.PageSize)
		}
	}
	p.sink.(*privateMemory).reserved = has
	return p.complete(u.cfg.Store, named)
}

// eachUnlike visits those among some pages that a new process has otherwise than its parent.
func (u *Update) eachUnlike(c *change, first, n uint64, visit func(page uint64)) {
	page := func(r pagestore.Run, number uint64) []byte {
		if r.Data == nil {
			return zeros[:memory.PageSize]
		}
		return r.Data[(number-r.First)*memory.PageSize:][:memory.PageSize]
	}
	for own := range u.cfg.Store.Runs(c.twin.memory.id, first, n) {
		for other := range u.cfg.Store.Runs(c.parent.twin.memory.id, own.First, own.N) {
			for number := other.First; number < other.First+other.N; number++ {
				if own.Missing || other.Missing || !bytes.Equal(page(own, number), page(other, number)) {
					visit(number)
				}
			}
		}
	}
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

// reservations are the processor's numbers in each area for restartable sequences, and the lists of robust mutexes. Those are
// empty until CRIU lets go: the end of a twin would else release mutexes in the container's files. The result ascends, and is not nil.
func reservations(p *process) []reservation {
	all := []reservation{}
	for _, t := range p.threads {
		core := t.core.GetThreadCore()
		if at := core.GetRseqEntry().GetRseqAbiPointer(); at != 0 {
			all = append(all, reservation{span: span{at, at + 8}}, reservation{span: span{at + 20, at + 28}})
		}
		if at := core.GetFutexRla(); at != 0 && core.GetFutexRlaLen() == 24 {
			all = append(all, reservation{span{at, at + 8}, inject.Bytes(&at)}, reservation{span{at + 16, at + 24}, zeros[:8]})
		}
	}
	slices.SortFunc(all, func(a, b reservation) int { return cmp.Compare(a.start, b.start) })
	return all
}

func (m *privateMemory) write(first uint64, content []byte) error {
	if m.reserved == nil {
		m.reserved = reservations(m.process)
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

func (t *twin) peek(at uint64, content []byte) error {
	_, err := unix.ProcessVMReadv(t.host(), []unix.Iovec{{Base: &content[0], Len: uint64(len(content))}}, []unix.RemoteIovec{{Base: uintptr(at), Len: len(content)}}, 0)
	return err
}

func (t *twin) poke(at uint64, content []byte) error {
	if len(content) == 0 {
		return nil
	}
	n, _ := unix.ProcessVMWritev(t.host(), []unix.Iovec{{Base: &content[0], Len: uint64(len(content))}}, []unix.RemoteIovec{{Base: uintptr(at), Len: len(content)}}, 0)
	if n = max(n, 0); n == len(content) {
		return nil
	}
	mem, err := os.OpenFile(t.link("mem"), os.O_WRONLY, 0) // which also writes what the program may not
	if err != nil {
		return err
	}
	_, err = mem.WriteAt(content[n:], int64(at)+int64(n))
	return errors.Join(err, mem.Close())
}

func (*privateMemory) expect(*memory.Pages) error { return nil }

func (m *privateMemory) drop(first, n uint64) error {
	return m.set.thread(m.twin, m.pid).do(unix.SYS_MADVISE, first*memory.PageSize, n*memory.PageSize, unix.MADV_DONTNEED)
}

func (m *privateMemory) takes(page uint64) uint64 {
	if a := m.areaAt(page * memory.PageSize); a != nil && plain(a) && a.GetProt()&unix.PROT_WRITE != 0 {
		return a.GetEnd()/memory.PageSize - page
	}
	return 0
}

func (*privateMemory) close() {}
