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
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Config is what twins need of the restore that makes them.
type Config struct {
	Store *pagestore.Store
	// Taken is no later than the reading of the clocks in the early dump.
	Taken time.Time
	// Foreign tells whether the caller compares a file among the images.
	Foreign func(name string) bool
	CRIU    func() int // its pid
	// Binds are the mount points of what the container uses meanwhile on the source.
	Binds []string
}

// Set is the twins of one container. Follow may be called beside the other methods.
type Set struct {
	cfg      Config
	early    *dump
	listener *net.UnixListener
	holder   holder
	guest    *carry.Guest
	twins    map[int]*twin // by pid in the container; no zombies
	byHost   map[int]*twin
	holders  map[uint32]*holding // by file: the first in the tree
	mounts   mountTables
	roots    map[uint32]int // of the mount namespaces
	held     witnesses

	mu        sync.Mutex
	segments  map[uint64]*space
	uncharged uint64 // see charge
	spoiled   error  // why their memory is not known
	closed    bool
}

// twin is a process as the early dump has it, but for what it was not given or has let go of.
type twin struct {
	*process
	hosts     map[int]int // its threads on this host, by their ids in the container
	memory    *space
	syscall   uint64 // see findInstruction
	disturbed bool   // its credentials were changed
}

func (t *twin) host() int { return t.hosts[t.pid] }

func (t *twin) in(s *inject.Session) (*inject.Task, error) { return s.Of(carry.Twin(t.host(), t.pid)) }

// holding is a twin's descriptor.
type holding struct {
	*twin
	fd int
}

// Prepare reads a complete early dump, and changes its images into those of twins. Close the result.
func Prepare(dir string, cfg Config) (*Set, error) {
	d, err := readDump(dir, func(int) bool { return false }, cfg.Foreign)
	if err != nil {
		return nil, err
	}
	tables, err := readMounts(dir, cfg.Binds, d.processes[1].ids.GetMntNsId())
	if err == nil {
		err = d.unfit(tables)
	}
	if err != nil {
		return nil, err
	}
	var now unix.Timespec
	age := time.Since(cfg.Taken)
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return nil, err
	}
	s := &Set{cfg: cfg, early: d, twins: map[int]*twin{}, byHost: map[int]*twin{}, mounts: tables, roots: map[uint32]int{}, segments: map[uint64]*space{}}
	return s, s.calm(time.Duration(now.Nano()) - age)
}

// Listen has the CRIU that restores from dir take orders once it holds the twins.
func (s *Set) Listen(dir string) (err error) {
	s.listener, err = criu.ListenAmongImages(dir, ordersName, 0o600)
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
	for pid, p := range s.early.processes {
		if p.state() == zombie {
			continue
		}
		restored, err := g.Process(pid)
		if err != nil {
			return err
		}
		hosts, err := hostThreads(restored.Host, p.threads)
		if err == nil {
			_, err = s.addTwin(s.given(p), hosts)
		}
		if err != nil {
			return err
		}
	}
	g.Tracer = func(host int) carry.Tracee { return s.thread(s.byHost[host], s.byHost[host].pid) }
	s.findHolders()
	return errors.Join(s.openRoots(), s.findSegments(), s.callWitnesses())
}

// addTwin is for one that has the pages of p as the store has them now.
func (s *Set) addTwin(p *process, hosts map[int]int) (t *twin, err error) {
	t = &twin{process: p, hosts: hosts}
	s.twins[p.pid], s.byHost[t.host()] = t, t
	t.memory, err = s.newSpace(memory.Space{ID: uint64(p.pid)}, p.pages, &privateMemory{set: s, twin: t})
	return t, err
}

func (s *Set) findHolders() {
	s.holders = map[uint32]*holding{}
	for _, entry := range slices.Backward(s.early.tree) {
		if t := s.twins[int(entry.GetPid())]; t != nil {
			for fd, e := range t.fds {
				s.holders[e.GetId()] = &holding{t, fd}
			}
		}
	}
}

func (h *holding) dup() (int, error) { return carry.Twin(h.host(), h.pid).Dup(h.fd) }

func hostThreads(host int, threads []thread) (map[int]int, error) {
	if len(threads) == 1 {
		return map[int]int{threads[0].id: host}, nil
	}
	hosts := map[int]int{}
	for _, tid := range proc.Threads(host) {
		status, _ := proc.Read(tid, "status") // it is missed below
		if ids := proc.IDs(status); len(ids) > 0 {
			hosts[ids[len(ids)-1]] = tid
		}
	}
	for _, t := range threads {
		if hosts[t.id] == 0 {
			return nil, fmt.Errorf("thread %d is missing", t.id)
		}
	}
	return hosts, nil
}

func (s *Set) thread(t *twin, id int) tracee { return tracee{s.holder, t, t.hosts[id]} }

// Len is how many there are.
func (s *Set) Len() int { return len(s.twins) }

// Root returns the root of a mount namespace, until Close; false if no twin has it as its own.
func (s *Set) Root(namespace uint32) (fd int, ok bool) {
	fd, ok = s.roots[namespace]
	return fd, ok
}

func (s *Set) openRoots() error {
	for _, t := range s.twins {
		if _, ok := s.roots[t.ids.GetMntNsId()]; !ok && s.seesAll(t.process) {
			root, err := unix.Open(t.link("root"), unix.O_PATH|unix.O_CLOEXEC, 0)
			if err != nil {
				return fmt.Errorf("root of %s: %w", t.name(), err)
			}
			s.roots[t.ids.GetMntNsId()] = root
		}
	}
	return nil
}

// seesAll tells whether a process of the early dump is in no chroot.
func (s *Set) seesAll(p *process) bool {
	return s.early.files[p.fs.GetRootId()].GetReg().GetName() == "/"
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
	closeAll(s.held.sockets)
	closeAll(s.roots)
}
