// Package twins brings processes that were restored from an early dump up to date with the last one.
//
//	Prepare -> an ordinary restore, up to its hold -> Stand -> Follow ... -> Compare -> Update
//
// It is no second restorer. Compare knows a short list of differences, and any other is an error, also one in a field or an image that it
// does not know. Twins never run their programs: CRIU traces them throughout, and kills them when it ends.
package twins

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// Config is what twins need of the restore that makes them.
type Config struct {
	Store *pagestore.Store
	// Taken is no later than the reading of the clocks in the early dump.
	Taken time.Time
	// Foreign tells whether the caller compares a file among the images.
	Foreign func(name string) bool
	// Allocate makes pages of shared memory that count as the container's.
	Allocate func([]sharedmem.Extent) error
	CRIU     func() int // its pid
}

// Set is the twins of one container. Follow may be called beside the other methods.
type Set struct {
	cfg      Config
	early    *dump
	listener *net.UnixListener
	holder   holder
	guest    *carry.Guest
	twins    map[int]*twin // by pid in the container; no zombies
	held     witnesses

	mu       sync.Mutex
	segments map[uint64]*space
	spoiled  error // why their memory is not known
	closed   bool
}

// twin is a process, as the early dump has it.
type twin struct {
	*process
	hosts   []int // its threads on this host
	memory  *space
	syscall uint64 // see instruction
}

// Prepare reads a complete early dump, and changes its images into those of twins. Close the result.
func Prepare(dir string, cfg Config) (*Set, error) {
	d, err := readDump(dir, func(int) bool { return false }, cfg.Foreign)
	if err == nil {
		err = d.unfit()
	}
	if err != nil {
		return nil, err
	}
	var now unix.Timespec
	age := time.Since(cfg.Taken)
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return nil, err
	}
	return &Set{cfg: cfg, early: d, twins: map[int]*twin{}, segments: map[uint64]*space{}}, d.calm(time.Duration(now.Nano()) - age)
}

// Listen has the CRIU that restores from dir take orders once it holds the twins.
func (s *Set) Listen(dir string) (err error) {
	s.listener, err = criu.ListenAmongImages(dir, socketName, 0o600)
	return err
}

// Stand is called when they are held, and have all their memory. The store is still as it was for their restore.
func (s *Set) Stand(ctx context.Context, g *carry.Guest) (err error) {
	defer context.AfterFunc(ctx, func() { s.listener.Close() })()
	if s.holder.conn, err = s.listener.Accept(); err != nil {
		return errors.Join(ctx.Err(), err)
	}
	s.guest = g
	if err := g.RememberTwins(); err != nil {
		return err
	}
	byHost := map[int]*twin{}
	for pid, p := range s.early.processes {
		if p.state() == zombie {
			continue
		}
		restored, err := g.Process(pid)
		if err != nil {
			return err
		}
		t := &twin{process: p}
		if t.hosts, err = hostThreads(restored.Host, p.threads); err != nil {
			return err
		}
		if t.memory, err = s.newSpace(memory.Space{ID: uint64(pid)}, p.pages, &privateMemory{set: s, twin: t}); err != nil {
			return err
		}
		s.twins[pid], byHost[restored.Host] = t, t
	}
	g.Tracer = func(host int) carry.Tracee { return s.thread(byHost[host], 0) }
	return errors.Join(s.findSegments(), s.callWitnesses())
}

func hostThreads(host int, threads []thread) ([]int, error) {
	if len(threads) == 1 {
		return []int{host}, nil
	}
	byID := map[int]int{}
	for _, tid := range proc.Threads(host) {
		status, _ := proc.Read(tid, "status") // it is missed below
		if ids := proc.IDs(status); len(ids) > 0 {
			byID[ids[len(ids)-1]] = tid
		}
	}
	hosts := make([]int, len(threads))
	for i, t := range threads {
		if hosts[i] = byID[t.id]; hosts[i] == 0 {
			return nil, fmt.Errorf("thread %d is missing", t.id)
		}
	}
	return hosts, nil
}

func (s *Set) thread(t *twin, place int) tracee { return tracee{s.holder, t, t.hosts[place]} }

// Len is how many there are.
func (s *Set) Len() int { return len(s.twins) }

// Viewer returns a twin that has a mount namespace, and its root as its own; or 0.
func (s *Set) Viewer(namespace uint32) (host int) {
	for _, e := range s.early.tree {
		if t := s.twins[int(e.GetPid())]; t != nil && t.ids.GetMntNsId() == namespace && s.early.files[t.fs.GetRootId()].GetReg().GetName() == "/" {
			return t.hosts[0]
		}
	}
	return 0
}

// Close ends the orders, after which CRIU waits for the verdict. s may be nil.
func (s *Set) Close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.listener != nil {
		s.listener.Close()
	}
	if s.holder.conn != nil {
		s.holder.conn.Close()
	}
	for _, segment := range s.segments {
		segment.close()
	}
	s.held.close()
}
