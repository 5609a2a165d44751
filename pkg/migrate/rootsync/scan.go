package rootsync

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// changes are what a look at the tree found, before they are brought into an order.
type changes struct {
	deleted []*fstree.Path // names that the target has and the source has not, or has as something else
	nodes   []*node        // entries to send
	lost    []lostFile
	bytes   uint64 // of content in nodes
}

// look is one look at the tree, or at parts of it.
type look struct {
	s     *Sender
	ctx   context.Context
	round uint32
	dev   uint64 // of the root
	slots chan struct{}

	mu   sync.Mutex
	out  changes
	err  error
	wait sync.WaitGroup

	paired map[inode]*file // see pair
	taken  map[*file]bool
}

// look finds what the target must be told of: at the names that the tracker has, or everywhere. The tree may change meanwhile.
func (s *Sender) look(ctx context.Context) (*changes, error) {
	var st unix.Stat_t
	if err := unix.Fstat(s.root, &st); err != nil {
		return nil, fmt.Errorf("look at the root: %w", err)
	}
	s.accounted = false
	e, err := s.gather(ctx, st.Dev)
	if err != nil {
		return nil, fmt.Errorf("change tracker: %w", err)
	}
	s.round++
	w := &look{s: s, ctx: ctx, round: s.round, dev: st.Dev, slots: make(chan struct{}, max(runtime.GOMAXPROCS(0)-1, 1))}
	all := e.Lost || !s.complete || slices.Contains(e.Trees, "")
	if all || len(e.Trees) > 0 { // a look at a tree comes upon them by itself
		s.resolveNames()
	}
	c := fstree.NewCursor(s.root)
	defer c.Close()
	if all {
		w.entry(s.index, &st, false)
		w.tree(c, s.index)
	} else {
		w.some(c, s.wanted(e), &st)
	}
	w.wait.Wait()
	if w.err != nil {
		// The index has moved on, and the tracker will not repeat itself.
		s.pending = append(s.pending, w.out.deleted...)
		s.index.walk(func(n *node) { n.racy = true })
		return nil, w.err
	}
	s.review(w.out.nodes)
	s.accounted, s.cache = true, nil
	return &w.out, nil
}

// place is a name in a directory of the index, which need not know it. The zero value is the root.
type place struct {
	dir  *node
	name string
}

func placeOf(n *node) place {
	if n.parent == nil {
		return place{}
	}
	return place{n.parent, n.name()}
}

// todo is a place to look at.
type todo struct {
	place
	path         *fstree.Path
	forced, tree bool
}

// wanted lists what the tracker named, what the last round could not deliver, and the directories that these are in: their times have moved.
// A directory comes before what is in it.
func (s *Sender) wanted(d *evidence) []todo {
	var list []todo
	listed := make(map[place]int, 2*len(d.Names))
	at := func(p place) *todo {
		if _, ok := listed[p]; !ok {
			t := todo{place: p}
			if p.dir != nil {
				t.path = p.dir.path().Join(p.name)
			}
			listed[p], list = len(list), append(list, t)
		}
		return &list[listed[p]]
	}
	add := func(p place, forced, tree bool) {
		t := at(p)
		if t.forced, t.tree = t.forced || forced, t.tree || tree; p.dir != nil {
			at(placeOf(p.dir))
		}
	}
	for _, path := range d.Names {
		add(s.index.find(path), true, false)
	}
	for _, path := range d.Trees {
		add(s.index.find(path), true, true)
	}
	for _, p := range s.undelivered {
		add(p, true, false)
	}
	for i := range d.held {
		for n := s.names[i]; n != nil; n = n.next {
			add(placeOf(n), false, false)
		}
	}
	fstree.Sort(list, func(t *todo) *fstree.Path { return t.path })
	return list
}

func (w *look) some(c *fstree.Cursor, list []todo, root *unix.Stat_t) {
	for _, t := range list {
		if err := w.ctx.Err(); err != nil {
			w.fail(err)
			return
		}
		if t.dir == nil {
			w.entry(w.s.index, root, t.forced)
		} else if err := w.name(c, t); err != nil {
			w.fail(fmt.Errorf("look at %v: %w", t.path, err))
		}
	}
}

// name looks at one name. What it is in was looked at before.
func (w *look) name(c *fstree.Cursor, t todo) error {
	n := t.dir.children[t.name]
	if t.dir.dropped || !t.dir.meta.dir() || n != nil && n.round == w.round && !t.tree {
		return nil // what has that name now was looked at
	}
	var st unix.Stat_t
	dir, err := c.To(t.dir.path())
	if err == nil {
		err = unix.Fstatat(dir, t.name, &st, unix.AT_SYMLINK_NOFOLLOW)
	}
	if fstree.Gone(err) && n != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.drop(n)
	}
	if err != nil {
		return ignoreGone(err)
	}
	if n == nil {
		n = t.dir.add(t.name)
	}
	isNew := n.round != w.round && w.entry(n, &st, t.forced) // a look at the tree around it may have been there
	if n.meta.dir() && (t.tree || isNew) {
		w.tree(c, n)
		w.wait.Wait() // the next name may be below this one
	}
	return nil
}

func (w *look) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = err
	}
}

// drop takes n out of the index, and notes that the target must remove it. Called with mu held.
func (w *look) drop(n *node) {
	delete(n.parent.children, n.name())
	w.out.deleted = append(w.out.deleted, n.path())
	w.lose(n)
}

// lose takes n and what is below it out of the names, and remembers the regular files: they may have got other ones. Called with mu held.
func (w *look) lose(n *node) {
	n.walk(func(n *node) {
		n.dropped = true
		w.s.dropName(n)
		if f := n.file; f != nil && n.meta.regular() && (n.meta.nlink == 1 || !n.listed) { // another name of a listed one may stay
			w.out.lost = append(w.out.lost, lostFile{n.path(), n.meta, f})
		}
	})
}

// retry has the next round look at n again, whatever the tracker says.
func (w *look) retry(n *node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n.seq = 0
	w.s.again = append(w.s.again, n)
}

// entry compares one entry with the index and notes a change. It tells whether there is something else under the name than before, so that
// nothing is known of what is below.
func (w *look) entry(n *node, st *unix.Stat_t, forced bool) (isNew bool) {
	m := metaOf(st)
	if n.listed {
		w.adopt(n, m, forced)
		return true
	}
	same := n.seq != 0 && n.meta == m
	if same && !forced && w.s.proven(n) {
		n.round = w.round
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	isNew = n.round == 0
	if !isNew && (n.meta.kind() != m.kind() || n.meta.inode() != m.inode()) {
		isNew = true
		w.replace(n)
	}
	n.same, n.round = same && !n.racy, w.round
	w.s.observe(n, m)
	if isNew && !m.dir() {
		w.s.addName(n)
	}
	if !same {
		n.seq = 0
	}
	w.list(n)
	return isNew
}

// replace notes another thing under the same name. What the target has below a directory must go first. Called with mu held.
func (w *look) replace(n *node) {
	if n.meta.dir() {
		w.out.deleted = append(w.out.deleted, n.path())
	}
	w.lose(n)
	n.children, n.file, n.dropped = nil, nil, false
}

// list has the round send an entry. Called with mu held.
func (w *look) list(n *node) {
	if n.meta.regular() {
		w.out.bytes += uint64(n.meta.size)
	}
	w.out.nodes = append(w.out.nodes, n)
}

// tree looks at everything below a directory, and shares the work where it branches.
func (w *look) tree(c *fstree.Cursor, top *node) {
	buf := make([]byte, 32<<10)
	for stack := []*node{top}; len(stack) > 0; {
		if err := w.ctx.Err(); err != nil {
			w.fail(err)
			return
		}
		n := stack[len(stack)-1]
		if stack = stack[:len(stack)-1]; len(stack) > 0 && w.fork(c, n) {
			continue
		}
		subdirs, err := w.dir(c, n, buf)
		if err != nil {
			if !fstree.Gone(err) {
				w.fail(fmt.Errorf("look at %v: %w", n.path(), err))
			}
			w.retry(n)
		}
		stack = append(stack, subdirs...)
	}
}

// fork has another goroutine look below n, if a processor is free.
func (w *look) fork(c *fstree.Cursor, n *node) bool {
	select {
	case w.slots <- struct{}{}:
	default:
		return false
	}
	own, err := c.Fork(n.path())
	if err != nil { // the caller will find out
		<-w.slots
		return false
	}
	w.wait.Go(func() {
		w.tree(own, n)
		own.Close()
		<-w.slots
	})
	return true
}

// dir looks at every name in a directory and returns the directories to descend into.
func (w *look) dir(c *fstree.Cursor, n *node, buf []byte) (subdirs []*node, err error) {
	fd, err := c.To(n.path())
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || n.meta.inode() != (inode{st.Dev, st.Ino}) {
		return nil, unix.ESTALE // replaced since the look: the next round will know it as new
	}
	names, err := fstree.ReadNames(fd, buf)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if err := unix.Fstatat(fd, name, &st, unix.AT_SYMLINK_NOFOLLOW); fstree.Gone(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		child := n.children[name]
		if child == nil {
			child = n.add(name)
		}
		if child.round != w.round { // else it was named itself, or the directory changes while it is read and shows a name twice
			w.entry(child, &st, false)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, child := range n.children {
		if child.round != w.round {
			w.drop(child)
		} else if child.meta.dir() {
			subdirs = append(subdirs, child)
		}
	}
	return subdirs, nil
}
