package lazypages

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

const pageSize = 4096

const (
	// stretch is how much is filled at a time, in bytes. A thread that misses a page waits for that long at most.
	stretch = 32 * pageSize
	// around is how much is filled around a page that was missed, and beside how much of that before the thread goes on.
	around, beside = 16 * pageSize, 4 * pageSize
	// After a spell of filling comes a rest: a thread of the container may be waiting for just this processor, and the kernel's scheduler lets it wait for up to 150 ms
	// when its cgroup had little to do until now.
	spell, rest = time.Millisecond, 300 * time.Microsecond
	// pause is how long a fill waits for a process that is changing its mappings, or for memory.
	pause = 100 * time.Microsecond
)

// space is one address space on its way to being complete.
type space struct {
	id     int          // see word.Memory
	uffd   atomic.Int32 // its userfaultfd; -1 when nothing is missing any more, or the process has ended
	image  memory.Space
	store  *pagestore.Store
	late   *pagestore.Late
	tell   func(word, int) error
	mark   mark
	cgroup string        // the container's directory
	turns  chan struct{} // taken by who copies for nobody in particular

	reclaim *reclaimer // nil: the store stays whole
	sweep   func() error

	// use is held for reading while pages are copied, and for writing while events are read: the process goes on as soon as its event was read, and
	// what was still being copied then would come to the wrong place.
	use      sync.RWMutex
	changes  changes
	removals removals

	mu     sync.Mutex
	hot    spans
	cold   spans
	missed []uint64 // addresses that threads wait for, met while the mappings were changing
}

func (s *space) fd() int { return int(s.uffd.Load()) }

var errEnded = errors.New("the process has ended")

// clone is the memory of a process that was forked off.
func (s *space) clone(id, fd int) *space {
	c := &space{id: id, image: s.image, store: s.store, late: s.late, tell: s.tell, mark: s.mark, cgroup: s.cgroup, turns: s.turns, reclaim: s.reclaim, sweep: s.sweep}
	c.uffd.Store(int32(fd))
	s.mu.Lock()
	defer s.mu.Unlock()
	wiped := func(r span) bool { return r.wiped }
	c.hot, c.cold = slices.DeleteFunc(slices.Clone(s.hot), wiped), slices.DeleteFunc(slices.Clone(s.cold), wiped)
	return c
}

// change follows what the process has done to its mappings.
func (s *space) change(event uint8, args [3]uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, left := range []*spans{&s.hot, &s.cold} {
		switch event {
		case uffd.EventRemove, uffd.EventUnmap:
			left.remove(args[0], args[1])
		case uffd.EventRemap:
			left.move(args[0], args[1], args[2])
		}
	}
}

// retry gives pages to those who wait for them.
func (s *space) retry() error {
	waiting := s.missed
	s.missed = nil
	for i, addr := range waiting {
		err := s.give(addr)
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.ENOMEM) {
			s.missed = append(s.missed, waiting[i:]...)
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// give fills a page that a thread waits for, and then what is missing around it.
func (s *space) give(addr uint64) error {
	first, lo := addr&^(beside-1), addr&^(around-1)
	var all spans
	s.mu.Lock()
	for _, w := range [][2]uint64{{first, first + beside}, {lo, first}, {first + beside, lo + around}} {
		all = append(append(all, s.hot.within(w[0], w[1])...), s.cold.within(w[0], w[1])...)
	}
	s.mu.Unlock()
	if i := slices.IndexFunc(all, func(r span) bool { return r.start <= addr && addr < r.end }); i >= 0 {
		all[0], all[i] = all[i], all[0]
		for i, r := range all {
			filled, err := s.fill(r, i == 0)
			s.mu.Lock()
			s.hot.remove(r.start, filled)
			s.cold.remove(r.start, filled)
			s.mu.Unlock()
			if i == 0 && err != nil {
				return err
			}
			if err != nil {
				break // nobody waits for the others
			}
		}
		return nil
	}
	// Nothing belongs there, or somebody was faster.
	if _, err := uffd.FD(s.fd()).Zero(addr, pageSize); errors.Is(err, unix.EEXIST) {
		return s.lasting(uffd.FD(s.fd()).Wake(addr, addr+pageSize))
	} else if !errors.Is(err, unix.ENOENT) {
		return s.lasting(err)
	}
	return nil
}

// drain fills what is missing until there is no more that nobody else is filling.
func (s *space) drain() error {
	for begun := time.Now(); ; {
		if time.Since(begun) > spell {
			_ = unix.Nanosleep(&unix.Timespec{Nsec: int64(rest)}, nil) // time.Sleep takes a millisecond
			begun = time.Now()
		}
		if err := s.sweep(); err != nil {
			return err
		}
		more, err := s.step()
		if err == nil && !more {
			return nil
		}
		switch {
		case errors.Is(err, errNotYet):
			time.Sleep(10 * pause)
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.ENOMEM):
			time.Sleep(pause)
		case err != nil:
			return err
		}
	}
}

// complete fills everything, with so many copies side by side.
func (s *space) complete(abreast int) error {
	for {
		var g errgroup.Group
		for range abreast {
			g.Go(s.drain)
		}
		err := g.Wait()
		if errors.Is(err, errEnded) {
			s.use.Lock()
			defer s.use.Unlock()
			return s.letGo()
		}
		if err != nil {
			return err
		}
		if done, err := s.finish(); done || err != nil {
			return err
		}
		time.Sleep(pause)
	}
}

// step fills one stretch.
func (s *space) step() (more bool, err error) {
	s.turns <- struct{}{}
	defer func() { <-s.turns }()
	defer s.reclaim.enter()()
	s.use.RLock()
	defer s.use.RUnlock()
	if s.unsettled() {
		return true, unix.EAGAIN
	}
	r, left, ok := s.take()
	if !ok {
		return false, nil
	}
	filled, err := s.fill(r, false)
	if filled < r.end {
		s.mu.Lock()
		left.add(r.cut(filled, r.end))
		s.mu.Unlock()
	}
	return true, err
}

// take takes the next stretch from what is missing.
func (s *space) take() (r span, left *spans, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fd() < 0 {
		return span{}, nil, false
	}
	for _, left := range []*spans{&s.hot, &s.cold} {
		if r, ok := left.next(stretch); ok {
			left.remove(r.start, r.end)
			return r, left, true
		}
	}
	return span{}, nil, false
}

// errNotYet: what is late has not come.
var errNotYet = fmt.Errorf("it has not come yet: %w", unix.EAGAIN)

// fillLate fills what has come of pages that the store lacks.
func (s *space) fillLate(at uint64, p pagestore.Run, waited bool) (filled uint64, err error) {
	if s.late == nil || s.late.Has(s.image.ID, p.First, p.N) < p.N {
		return at, fmt.Errorf("the store has lost %d pages at %x", p.N, p.First*pageSize)
	}
	content := s.late.Get(s.image.ID, p.First, p.N, waited)
	all := uint64(len(content)) == p.N*pageSize
	if len(content) > 0 {
		_ = unix.Madvise(content, unix.MADV_POPULATE_READ) // see fill
	}
	for end := at + uint64(len(content)); at < end; {
		n, err := s.put(at, end, content)
		at, content = at+n, content[n:]
		if err != nil {
			return at, err
		}
	}
	switch {
	case all:
		return at, nil
	case s.late.GivenUp():
		return at, errors.New("what is missing will never come")
	}
	return at, errNotYet
}

// fill fills a span and returns the end of what needs no more. waited: a thread waits for it.
func (s *space) fill(r span, waited bool) (filled uint64, err error) {
	at := r.start
	for p := range runs(s.store, s.late, s.image, r.image/pageSize, (r.end-r.start)/pageSize) {
		if p.Missing {
			if at, err = s.fillLate(at, p, waited); err != nil {
				return at, err
			}
			continue
		}
		if s.reclaim != nil {
			s.reclaim.copied.Add(uint64(len(p.Data)))
		}
		if p.Data != nil {
			// The kernel copies slowly what is not mapped here.
			_ = unix.Madvise(p.Data, unix.MADV_POPULATE_READ)
		}
		for end := at + p.N*pageSize; at < end; {
			n, err := s.put(at, end, p.Data)
			at += n
			if p.Data != nil {
				p.Data = p.Data[n:]
			}
			if err != nil {
				return at, err
			}
		}
	}
	return at, nil
}

// put fills one stretch with one call if that is possible, and returns how much of it is done with.
func (s *space) put(at, end uint64, content []byte) (uint64, error) {
	for n := end - at; ; n = n / 2 &^ (pageSize - 1) {
		var done uint64
		var err error
		if content == nil {
			done, err = uffd.FD(s.fd()).Zero(at, n)
		} else {
			done, err = uffd.FD(s.fd()).Copy(at, content[:n])
		}
		switch {
		case done > 0 || err == nil:
			return done, nil
		case errors.Is(err, unix.EEXIST):
			return pageSize, nil // it has come, or was written to, before
		case errors.Is(err, unix.ENOENT) && n > pageSize:
			continue // it is more than one mapping by now
		case errors.Is(err, unix.ENOENT):
			// The kernel says so also of a move that has begun during the call. That one lasts until its event is read.
			if uffd.FD(s.fd()).Changing() {
				return 0, unix.EAGAIN
			}
			return pageSize, nil // it is not mapped any more
		}
		return 0, s.lasting(err)
	}
}

// lasting turns the ways in which the kernel says that the process has ended into one.
func (s *space) lasting(err error) error {
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOSPC) {
		return errEnded
	}
	return err
}

// finish lets go of the memory if nothing is missing any more. From then on the kernel treats it as any other.
func (s *space) finish() (bool, error) {
	s.use.Lock()
	defer s.use.Unlock()
	s.mu.Lock()
	done := len(s.hot) == 0 && len(s.cold) == 0 && len(s.missed) == 0
	s.mu.Unlock()
	if !done {
		return false, nil
	}
	return true, s.letGo()
}

func (s *space) letGo() error {
	if s.fd() < 0 {
		return nil
	}
	fd := s.fd()
	s.uffd.Store(-1)
	// The keeper's descriptor first: as long as there is one, somebody has to listen.
	err := s.tell(word{Op: opFilled, Memory: s.id}, -1)
	return errors.Join(err, os.NewSyscallError("close", unix.Close(fd)))
}
