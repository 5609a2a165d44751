package memcopy

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// Copier copies one container's memory. Its methods are called one after the other; Begin may still run when Take is called first.
type Copier struct {
	// Homes describes the file systems of the files, by minor device number, so that the target can make them beforehand. It may be nil.
	Homes func() map[uint32]memory.Segment
	// Prefills tells that the target does so, and makes System V segments too. It only changes the forecast in [memory.Sent].
	Prefills bool

	pids   func() ([]int, error)
	files  func() []*os.File
	track  *memtrack.Tracker
	log    *slog.Logger
	seed   uint64 // of the hashes: no container can make two pages that look the same
	spaces map[memory.Space]*space
	shared []segment // as the last round has seen them, with open files

	releaser  *releaser // nil: nothing closes them meanwhile
	writers   writers
	read      bool // the last round has read all that it should
	confirmed bool // and the target has it

	last *last // under the freeze
}

var _ memory.Source = (*Copier)(nil)

// space is what the target has of a process or a segment.
type space struct {
	pid int // on this host

	mu     sync.Mutex
	same   memory.Pages    // as they are here; the tracker would name them
	todo   memory.Pages    // watched, and not there as they are
	hashes pageHashes      // of what was sent of the other pages
	unread bool            // a round could not read a page
	vdso   *asleep.Process // whose vDSO was sent

	// In the round that is not confirmed yet:
	sent       memory.Pages
	sentHashes pageHashes
	sentVDSO   *asleep.Process
}

// New returns a copier of the processes that pids names on this host, in whatever order. files opens files in memory that are copied like shared
// segments: see [Copier.File]; nil: none. opener is the tracker's command. Nothing is touched yet. Close it.
func New(pids func() ([]int, error), files func() []*os.File, opener []string, log *slog.Logger) *Copier {
	return &Copier{pids: pids, files: files, track: memtrack.New(opener, log), log: log, seed: rand.Uint64(), spaces: map[memory.Space]*space{}}
}

// Close implements [memory.Source].
func (c *Copier) Close() {
	if c.last != nil {
		select {
		case <-c.last.begun:
		default: // an aborted dump has not waited for it
			go func() { <-c.last.begun; c.Close() }()
			return
		}
	}
	c.track.Close()
	c.writers.close()
	c.endReleasing()
	closeAll(c.shared)
	c.shared = nil
}

// Copy implements [memory.Source].
func (c *Copier) Copy(ctx context.Context, r *memory.Round) (memory.Sent, error) {
	c.read, c.confirmed = false, false
	c.forgetLast()
	var work []piece
	dumped := uint64(0)
	pids, err := c.pids()
	if err != nil {
		return memory.Sent{}, fmt.Errorf("copy memory: %w", err)
	}
	here := map[memory.Space]bool{}
	for _, p := range c.track.Look(pids) {
		id, s := c.note(p)
		if s == nil {
			continue
		}
		here[id] = true
		work = appendPieces(work, piece{id: id, s: s}, s.todo.Runs())
		work = appendPieces(work, piece{id: id, s: s, compare: true}, unwatched(p))
		if z := asleep.Of(p.Pid); z != nil {
			work = appendVDSO(work, piece{id: id, s: s, compare: true}, z)
		} else {
			dumped += s.dumped(p)
		}
	}
	if err := c.findSegments(ctx, r, pids); err != nil {
		return memory.Sent{}, fmt.Errorf("copy memory: %w", err)
	}
	for _, g := range c.shared {
		here[g.id] = true
		work = c.compare(work, g, g.pages, false)
	}
	for id := range c.spaces {
		if !here[id] {
			delete(c.spaces, id)
		}
	}
	sent, err := c.send(ctx, r, work)
	if err != nil {
		return sent, fmt.Errorf("copy memory: %w", err)
	}
	sent.DumpBytes = dumped * memory.PageSize
	c.read = true
	c.forecast(&sent, pids)
	return sent, nil
}

// Confirm implements [memory.Source].
func (c *Copier) Confirm() {
	c.confirmed = c.read
	for _, s := range c.spaces {
		for first, n := range s.sent.Runs() {
			s.same.Add(first, n)
			s.todo.Remove(first, n)
		}
		if s.hashes.merge(s.sentHashes); s.sentVDSO != nil && !s.unread {
			s.vdso = s.sentVDSO
		}
	}
	c.begin()
}

// Forget implements [memory.Source].
func (c *Copier) Forget() {
	c.read, c.confirmed = false, false
	for _, s := range c.spaces {
		for first, n := range s.same.Runs() {
			s.todo.Add(first, n)
		}
		s.same, s.hashes, s.vdso = memory.Pages{}, pageHashes{}, nil
	}
}

// begin begins a round: what an earlier one has sent without being confirmed counts for nothing.
func (c *Copier) begin() {
	for _, s := range c.spaces {
		s.sent, s.sentHashes, s.sentVDSO = memory.Pages{}, pageHashes{}, nil
	}
}

// note takes in what the tracker has seen of a process.
func (c *Copier) note(p memtrack.Process) (memory.Space, *space) {
	n, err := idInContainer(p.Pid)
	if err != nil {
		return memory.Space{}, nil // it has ended
	}
	id := memory.Space{ID: n}
	return id, c.noteAs(id, p)
}

// noteAs is note for a process whose id is known.
func (c *Copier) noteAs(id memory.Space, p memtrack.Process) *space {
	s := c.spaces[id]
	if s == nil || p.Anew || s.pid != p.Pid {
		s = &space{pid: p.Pid}
		c.spaces[id] = s
	}
	s.sent, s.sentHashes, s.sentVDSO = memory.Pages{}, pageHashes{}, nil
	for _, ch := range p.Changes {
		s.same.Remove(ch.First, ch.Pages)
		if ch.Sure {
			s.todo.Add(ch.First, ch.Pages)
			s.hashes.remove(ch.First, ch.Pages)
		} else {
			s.todo.Remove(ch.First, ch.Pages)
		}
	}
	return s
}

// dumped is how many pages of a process CRIU will look at under the freeze, whatever was copied before.
func (s *space) dumped(p memtrack.Process) (pages uint64) {
	if locked(p.Pid) {
		return s.same.Len() + s.todo.Len() + s.hashes.count
	}
	for _, n := range unwatched(p) {
		pages += n
	}
	return pages
}

// idInContainer is the process's id in its innermost pid namespace: the one that CRIU's images name.
func idInContainer(pid int) (uint64, error) {
	if z := asleep.Of(pid); z != nil {
		return uint64(z.ID), nil
	}
	status, err := proc.Read(pid, "status")
	if ids := proc.IDs(status); len(ids) > 0 {
		return uint64(ids[len(ids)-1]), nil
	}
	return 0, cmp.Or(err, fmt.Errorf("process %d has no id", pid))
}

// send reads the pieces and sends them over all lanes.
func (c *Copier) send(ctx context.Context, r *memory.Round, work []piece) (memory.Sent, error) {
	for _, p := range work {
		r.Total.Add(p.pages)
	}
	var next sync.Mutex
	take := func() (p piece, ok bool) {
		next.Lock()
		defer next.Unlock()
		if len(work) == 0 {
			return p, false
		}
		p, work = work[0], work[1:]
		return p, true
	}
	names := map[uint64]string{}
	for _, s := range c.shared {
		names[s.id.ID] = s.name
	}
	g, gctx := errgroup.WithContext(ctx)
	sent := make([]memory.Sent, len(r.Lanes))
	for lane := range r.Lanes {
		g.Go(func() error {
			w := &worker{c: c, r: r, lane: lane, buf: wire.Buffer(memory.BatchPages * memory.PageSize), b: memory.Builder{Names: names, Originals: r.Originals}}
			defer func() { sent[lane] = w.sent; wire.Recycle(w.buf) }()
			for p, ok := take(); ok; p, ok = take() {
				if err := w.piece(gctx, p); err != nil {
					return err
				}
				r.Done.Add(p.pages)
			}
			return r.Send(gctx, lane, &w.b)
		})
	}
	err := g.Wait()
	var all memory.Sent
	for _, s := range sent {
		all.Pages, all.Bytes, all.Elided = all.Pages+s.Pages, all.Bytes+s.Bytes, all.Elided+s.Elided
	}
	return all, err
}
