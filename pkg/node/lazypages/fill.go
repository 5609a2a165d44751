package lazypages

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/inherit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// The descriptors that a filler is started with.
const (
	lineFd = 3 + iota
	markFd
	lockFd // of the container's record
)

// cgroupEnv gives a filler [KeeperConfig.Cgroup].
const cgroupEnv = "VZ_LAZY_CGROUP"

// filler fills what its keeper names. It may die at any time: the next one hears everything again.
type filler struct {
	line line
	mark mark
	log  *slog.Logger
	kick int // an eventfd: look again at what there is to listen to

	store   *pagestore.Store
	late    *pagestore.Late // nil: everything is in the store
	taken   *inherit.Taken  // nil: nothing is
	plan    plan
	reclaim *reclaimer    // nil: the store stays whole
	turns   chan struct{} // the others are for the container
	fills   sync.WaitGroup
	ended   chan error // of any part; only the first one counts

	asking  sync.Mutex
	answers chan struct{}
	alone   chan struct{} // closed when the keeper is gone

	mu        sync.Mutex
	spaces    map[int]*space
	forks     int
	inherited uint64 // bytes that processes began with
	live      bool
	begun     bool
}

// Fill is the life of a filler: until nothing is missing any more.
func Fill(log *slog.Logger) error {
	// One who listens must never wait for those who copy.
	runtime.GOMAXPROCS(2*runtime.NumCPU() + 2)
	m, err := openMark(os.NewFile(markFd, "mark"))
	if err != nil {
		return err
	}
	kick, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return fmt.Errorf("eventfd: %w", err)
	}
	f := &filler{line: line{os.NewFile(lineFd, "line")}, mark: m, log: log, kick: kick, spaces: map[int]*space{},
		turns: make(chan struct{}, max(1, runtime.NumCPU()/2)), answers: make(chan struct{}, 1), alone: make(chan struct{}), ended: make(chan error, 1)}
	_, _ = unix.Write(1, []byte{1}) // see [Keeper.Ready]. Not by os, which would end this process if nobody listens
	os.Stdout.Close()
	go func() {
		if err := f.obey(); err != nil {
			f.end(err)
		}
	}()
	go func() { f.end(f.listen()) }()
	if err := <-f.ended; err != nil {
		return err
	}
	select {
	case <-f.alone:
		record, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", lockFd))
		return errors.Join(err, Forget(record))
	default:
		return nil // the keeper does that
	}
}

func (f *filler) end(err error) {
	select {
	case f.ended <- err:
	default:
	}
}

// obey does what the keeper says. Without a keeper it goes on: there is no other descriptor any more, and everything that it needs is here. The
// processes may run already, or they are dead, which shows.
func (f *filler) obey() error {
	for {
		w, fd, err := f.line.receive()
		if err != nil {
			f.log.Warn("the keeper of lazy pages is gone", "err", err)
			close(f.alone) // before the last word: it is this one's now
			if f.begun {
				return nil
			}
			w = word{Op: opBegin}
		}
		if err := f.take(w, fd); err != nil {
			return fmt.Errorf("%s: %w", w.Op, err)
		}
		if err != nil {
			return nil
		}
	}
}

func (f *filler) take(w word, fd int) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.spaces[w.Memory]
	switch w.Op {
	case opStore:
		f.store, err = pagestore.Open(fmt.Sprintf("/proc/self/fd/%d", fd))
		return errors.Join(err, unix.Close(fd))
	case opLate:
		f.late, err = pagestore.OpenLate(fmt.Sprintf("/proc/self/fd/%d", fd))
		return errors.Join(err, unix.Close(fd))
	case opInherit:
		f.taken, err = inherit.Read(os.NewFile(uintptr(fd), InheritFile))
		return err
	case opPlan:
		f.plan, err = readPlan(fmt.Sprintf("/proc/self/fd/%d", fd))
		return errors.Join(err, unix.Close(fd))
	case opReclaim:
		f.reclaim = newReclaimer(fd, f.store)
		return nil
	case opAdd:
		s = &space{id: w.Memory, image: memory.Space{ID: uint64(w.Memory)}, store: f.store, late: f.late, tell: f.tell, mark: f.mark, turns: f.turns,
			cgroup: os.Getenv(cgroupEnv), reclaim: f.reclaim, sweep: f.sweep}
		s.uffd.Store(int32(fd))
		for _, r := range f.plan[uint64(w.Memory)] {
			if r.hot {
				s.hot = append(s.hot, r)
			} else {
				s.cold = append(s.cold, r)
			}
		}
		for r := range f.taken.Spans(uint64(w.Memory)) {
			s.hot.remove(r.Start, r.End)
			s.cold.remove(r.Start, r.End)
			f.inherited += r.End - r.Start
		}
		f.spaces[s.id] = s
		if f.live {
			return f.look()
		}
		return nil
	case opForked:
		f.forks = max(f.forks, -w.Memory)
		f.spaces[w.Memory] = f.spaces[w.Parent].clone(w.Memory, fd)
		return nil
	case opChanged:
		s.change(w.Event, w.Args)
		return nil
	case opFilled:
		if f.live {
			f.answers <- struct{}{}
		}
		return nil
	case opLive:
		f.live = true
		for id, s := range f.spaces {
			if s.fd() < 0 {
				delete(f.spaces, id)
				continue
			}
			if err := uffd.FD(s.fd()).WakeAll(); err != nil {
				return err
			}
		}
		return f.look()
	case opBegin:
		f.begun = true
		for _, s := range f.spaces {
			f.start(s)
		}
		begun, inherited := time.Now(), f.inherited
		go func() {
			f.fills.Wait() // a fork adds to it while its parent is still being filled
			f.log.Info("memory is complete", "mib", f.store.Bytes()>>20, "inherited", inherited>>20, "took", time.Since(begun))
			f.end(nil)
		}()
		return nil
	}
	return errors.New("not known")
}

func (f *filler) start(s *space) {
	f.fills.Go(func() { f.complete(s) })
}

func (f *filler) complete(s *space) {
	if err := f.reclaim.await(f.store); err != nil {
		f.end(err)
	}
	if err := failpoint.Do(context.Background(), failpoint.HostFill, func() error { return s.complete(cap(f.turns)) }); err != nil {
		f.end(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.spaces, s.id)
}

// tell tells the keeper something; when that is that a space is filled, it waits until the keeper has let go of it.
func (f *filler) tell(w word, fd int) error {
	f.asking.Lock()
	defer f.asking.Unlock()
	if err := f.line.send(w, fd); err != nil && !errors.Is(err, unix.EPIPE) && !errors.Is(err, unix.ECONNRESET) {
		return fmt.Errorf("tell the keeper: %w", err)
	}
	if w.Op == opFilled {
		select {
		case <-f.answers:
		case <-f.alone:
		}
	}
	return nil
}

// fork takes over the memory of a process that was just forked off.
func (f *filler) fork(parent *space, fd int) error {
	f.mu.Lock()
	f.forks++
	s := parent.clone(-f.forks, fd)
	f.mu.Unlock() // the keeper's answer to somebody else needs it
	if err := f.tell(word{Op: opForked, Memory: s.id, Parent: parent.id}, fd); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.spaces[s.id] = s
	if f.begun {
		f.start(s)
	}
	return f.look()
}

// look has listen look again at what there is.
func (f *filler) look() error {
	one := [8]byte{1}
	if _, err := unix.Write(f.kick, one[:]); err != nil && !errors.Is(err, unix.EAGAIN) {
		return fmt.Errorf("eventfd: %w", err)
	}
	return nil
}

// listen waits for what the kernel says of any space.
func (f *filler) listen() error {
	var fds []unix.PollFd
	var who []*space
	waiting := map[*space]bool{}
	for {
		timeout := -1
		if len(waiting) > 0 {
			timeout = 1
		}
		fds, who = f.listenTo(fds[:0], who[:0])
		if _, err := unix.Poll(fds, timeout); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("poll: %w", err)
		}
		if fds[0].Revents != 0 {
			var buf [8]byte
			_, _ = unix.Read(f.kick, buf[:])
		}
		for i, s := range who {
			if fds[i+1].Revents == 0 && !waiting[s] {
				continue
			}
			again, err := s.listen(f.fork)
			if err != nil && !errors.Is(err, errEnded) {
				return err
			}
			if delete(waiting, s); again {
				waiting[s] = true
			}
		}
	}
}

func (f *filler) listenTo(fds []unix.PollFd, who []*space) ([]unix.PollFd, []*space) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fds = append(fds, unix.PollFd{Fd: int32(f.kick), Events: unix.POLLIN})
	if !f.live {
		return fds, who
	}
	for _, s := range f.spaces {
		if fd := s.fd(); fd >= 0 {
			fds, who = append(fds, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}), append(who, s)
		}
	}
	return fds, who
}
