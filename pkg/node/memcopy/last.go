package memcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"

	"github.com/zeebo/xxh3"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// Viewer is a CRIU that dumps only those pages that it is shown: see [criu.Worker.Show].
type Viewer interface {
	Shows() bool
	Show(pid int, pages, guards iter.Seq2[uint64, uint64]) error
	HideSegment(f *os.File) error
}

// last is the copy under the freeze.
type last struct {
	ctx    context.Context
	w      *worker       // of Take
	looked chan struct{} // closed when it is known what has changed, or err says why not
	err    error
	hidden map[memory.Space]*memory.Pages // what CRIU was not shown

	taken map[memory.Space]*memory.Pages // what Take has sent

	begun chan struct{} // closed when all of that was sent, or sendErr says why not
	// Read when begun is closed:
	sendErr error
	sent    memory.Sent
}

// Begin begins the last round, and returns at once: the container is frozen, and the dump may begin. What has changed since the last
// [Copier.Copy] is sent beside it. What that and the earlier rounds bring is hidden from v.
func (c *Copier) Begin(ctx context.Context, r *memory.Round, v Viewer) {
	l := &last{ctx: ctx, w: &worker{c: c, r: r, buf: wire.Buffer(memory.BatchPages * memory.PageSize)}, looked: make(chan struct{}),
		begun: make(chan struct{}), hidden: map[memory.Space]*memory.Pages{}, taken: map[memory.Space]*memory.Pages{}}
	c.forgetLast()
	c.last = l
	c.endReleasing()
	go func() {
		defer close(l.begun)
		var work []piece
		work, l.err = c.lookLast(l, v)
		l.sendErr = l.err
		close(l.looked)
		if l.err == nil {
			l.sent, l.sendErr = c.sendLast(ctx, l, work)
		}
	}()
}

// Looked waits until CRIU may look at the processes' memory.
func (c *Copier) Looked(ctx context.Context) error {
	select {
	case <-c.last.looked:
		return c.last.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// lookLast finds what is to be sent beside the dump.
func (c *Copier) lookLast(l *last, v Viewer) (work []piece, err error) {
	pids, err := c.pids()
	if err != nil {
		return nil, err
	}
	before := c.spaces
	c.spaces = map[memory.Space]*space{}
	for id, s := range before {
		if id.Shared {
			c.spaces[id] = s
		}
	}
	read := readFrozen(c.awake(l, pids, v))
	for _, p := range c.track.Last(pids) {
		if err := l.ctx.Err(); err != nil {
			return nil, err
		}
		if z := asleep.Of(p.Pid); z != nil {
			if id := (memory.Space{ID: uint64(z.ID)}); before[id] != nil {
				c.spaces[id] = before[id]
			}
			work = c.appendSleeper(work, z, p)
			continue
		}
		f, ok := read()[p.Pid]
		if !ok { // the tracker has dropped it
			f = frozenOf(p.Pid)
		}
		if f.idErr != nil {
			return nil, f.idErr
		}
		id := memory.Space{ID: f.id}
		if s := before[id]; s != nil {
			c.spaces[id] = s // the others have gone, or share their memory with one that is here: all of it comes with the dump
		}
		s := c.noteAs(id, p)
		switch {
		case v.Shows() && c.track.TellsOwn():
			if err := l.hide(p, f, id, s, v); err != nil {
				return nil, err
			}
		case s.same.Len() == 0 && s.todo.Len() == 0:
			l.hidden[id] = &memory.Pages{} // nothing of it goes beside the dump, which need not wait for that
		}
		if l.w.r.Left == nil {
			work = appendPieces(work, piece{id: id, s: s}, s.todo.Runs())
		}
	}
	if !v.Shows() {
		return work, nil
	}
	for i := range c.shared { // newer ones come with the dump
		g := &c.shared[i]
		changed, err := c.changed(g, pids)
		if err == nil && !g.isFile() { // a file that was deleted since, and is open, CRIU has to see
			err = v.HideSegment(g.file)
		}
		if err != nil {
			return nil, err
		}
		l.hidden[g.id] = g.pages
		work = c.compare(work, *g, changed, true)
	}
	return work, nil
}

// hide has CRIU not look at pages that the target has, or is about to get from here.
func (l *last) hide(p memtrack.Process, f frozen, id memory.Space, s *space, v Viewer) error {
	if f.neededErr != nil {
		return nil // CRIU sees and sends everything: that takes longer, and is as good
	}
	hidden, visible := &memory.Pages{}, &memory.Pages{}
	for _, r := range p.Own {
		for first, left := r.First, r.Pages; left > 0; {
			same, n := s.same.Run(first, left)
			todo := false
			if !same {
				todo, n = s.todo.Run(first, n)
			}
			if same || todo {
				hidden.Add(first, n)
			} else {
				visible.Add(first, n)
			}
			first, left = first+n, left-n
		}
	}
	for _, page := range f.needed {
		if hidden.Has(page) {
			hidden.Remove(page, 1)
			visible.Add(page, 1)
		}
	}
	if left := l.w.r.Left; left != nil {
		for first, n := range hidden.Except(&s.same) {
			left.Add(id.ID, first, n)
		}
	}
	l.hidden[id] = hidden
	return v.Show(p.Pid, visible.Runs(), runs(p.Guards))
}

func runs(all []memtrack.Run) iter.Seq2[uint64, uint64] {
	return func(yield func(first, n uint64) bool) {
		for _, r := range all {
			if !yield(r.First, r.Pages) {
				return
			}
		}
	}
}

func (c *Copier) sendLast(ctx context.Context, l *last, work []piece) (memory.Sent, error) {
	sent, err := c.send(ctx, l.w.r, work)
	if err != nil {
		return sent, err
	}
	for id, s := range c.spaces {
		for first, n := range s.sent.Runs() {
			s.same.Add(first, n)
		}
		hidden := l.hidden[id]
		if id.Shared || hidden == nil || l.w.r.Left != nil {
			continue
		}
		for first := range hidden.Except(&s.same) {
			return sent, fmt.Errorf("page %#x of process %d can't be read", first, id.ID)
		}
	}
	return sent, nil
}

// Hidden implements [criu.PageTaker].
func (c *Copier) Hidden(shared bool, id uint64) iter.Seq2[uint64, uint64] {
	<-c.last.looked
	if p := c.last.hidden[memory.Space{Shared: shared, ID: id}]; p != nil {
		return p.Runs()
	}
	return func(func(uint64, uint64) bool) {}
}

// Take implements [criu.PageTaker]: it sends what the target does not have.
func (c *Copier) Take(run criu.PageRun, content *criu.PageContent) error {
	l := c.last
	if err := c.Looked(l.ctx); err != nil {
		return err
	}
	id := memory.Space{Shared: run.Shared, ID: run.ID}
	s := c.spaces[id]
	if s == nil {
		s = &space{}
	}
	// A CRIU that has not looked where it should sends what was hidden from it, too.
	known := l.hidden[id]
	if known == nil {
		select {
		case <-l.begun:
		case <-l.ctx.Done():
			return l.ctx.Err()
		}
		if l.sendErr != nil {
			return l.sendErr
		}
		known = &s.same
	}
	for first, left := run.First, run.Pages; left > 0; {
		there, n := known.Run(first, min(left, memory.BatchPages))
		later := !there && run.Lazy && l.w.r.Left != nil
		if later {
			l.w.r.Left.Add(run.ID, first, n)
		}
		var err error
		if there || later {
			err = content.Skip(int(n * memory.PageSize))
		} else {
			err = l.take(id, s, first, int(n), content)
		}
		if err != nil {
			return err
		}
		first, left = first+n, left-n
	}
	return nil
}

// take reads pages from the dump and sends those that the target does not have as they are.
func (l *last) take(id memory.Space, s *space, first uint64, n int, content *criu.PageContent) error {
	buf := l.w.buf[:n*memory.PageSize]
	if err := content.Read(buf); err != nil {
		return err
	}
	for i := range n {
		page, p := first+uint64(i), buf[i*memory.PageSize:(i+1)*memory.PageSize]
		if s.hashes.has(page, xxh3.HashSeed(p, l.w.c.seed)) {
			continue
		}
		if l.taken[id] == nil {
			l.taken[id] = &memory.Pages{}
		}
		l.taken[id].Add(page, 1)
		if err := l.w.add(l.ctx, id, page, p); err != nil {
			return err
		}
	}
	return nil
}

// forgetLast is for a container that runs again after a dump. The target may or may not have what was sent beside that, so none of it counts as known.
func (c *Copier) forgetLast() {
	if c.last == nil {
		return
	}
	<-c.last.begun
	for id, s := range c.spaces {
		for _, sent := range []*memory.Pages{&s.sent, s.sentHashes.pages(), cmp.Or(c.last.taken[id], &memory.Pages{})} {
			for first, n := range sent.Except(memory.PagesOf(sent.Except(&s.same))) {
				s.todo.Add(first, n)
			}
			for first, n := range sent.Runs() {
				s.same.Remove(first, n)
				s.hashes.remove(first, n)
			}
		}
	}
	c.begin()
	c.last, c.confirmed = nil, false
}

// End sends what is left, when the dump is complete. The target then has every page that the dump has named.
func (c *Copier) End(ctx context.Context) (memory.Sent, error) {
	l := c.last
	if l == nil {
		return memory.Sent{}, errors.New("copy memory: the last round has not begun")
	}
	<-l.begun
	err := l.sendErr
	if err == nil {
		err = l.w.r.Send(ctx, l.w.lane, &l.w.b)
	}
	if err != nil {
		return memory.Sent{}, fmt.Errorf("copy memory: %w", err)
	}
	return memory.Sent{Pages: l.sent.Pages + l.w.sent.Pages, Bytes: l.sent.Bytes + l.w.sent.Bytes, Elided: l.sent.Elided + l.w.sent.Elided}, nil
}
