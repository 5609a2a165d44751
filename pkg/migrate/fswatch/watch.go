package fswatch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/internal/fanotify"
	"github.com/vzcluster/vzcluster/pkg/migrate/internal/haste"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"golang.org/x/sys/unix"
)

const (
	// readEvery bounds what piles up in the kernel. Reading at each event would wake the agent for every write on a busy host, and would
	// leave the kernel no chance to merge them.
	readEvery = 100 * time.Millisecond
	// keepMost is how many names and files of the tree are kept. With more, a look at the whole tree costs less.
	keepMost = 1 << 20
)

// Watcher is a [rootsync.Tracker].
type Watcher struct {
	tree   tree
	users  *users
	events *fanotify.Group
	stop   chan struct{}
	ended  sync.WaitGroup

	mu    sync.Mutex
	raw   map[string]uint64 // an event's information records -> what happened
	opens opens
	seen  changes
	lost  string // why nothing can be said before the next answer
}

var _ rootsync.Tracker = (*Watcher)(nil)

// Start begins to watch the tree at root, a directory. pids lists the processes that work in the tree, as this process sees them; nil if there
// are none. The error says why changes can't be tracked here.
func Start(root string, pids func() ([]int, error)) (*Watcher, error) {
	w, err := start(root, pids, unix.FAN_UNLIMITED_QUEUE)
	if err != nil {
		return nil, fmt.Errorf("track changes of %s: %w", root, err)
	}
	w.ended.Go(w.read)
	return w, nil
}

func start(root string, pids func() ([]int, error), queue uint) (_ *Watcher, err error) {
	t, err := openTree(root)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			t.close()
		}
	}()
	events, err := fanotify.New(queue)
	if err != nil {
		return nil, err
	}
	// The container has mounts of its own, so that only the host's processes open files through this one.
	if err := cmp.Or(events.Mark(t.root, unix.FAN_MARK_FILESYSTEM, fanotify.Changes), events.Mark(t.root, unix.FAN_MARK_MOUNT, unix.FAN_OPEN)); err != nil {
		events.Close()
		return nil, err
	}
	return &Watcher{tree: t, users: newUsers(t, pids), events: events, opens: opens{tree: t}, stop: make(chan struct{}), raw: make(map[string]uint64), seen: newChanges()}, nil
}

// Close implements [rootsync.Tracker].
func (w *Watcher) Close() error {
	close(w.stop)
	w.ended.Wait()
	w.opens.stop()
	w.users.close()
	w.tree.close()
	return w.events.Close()
}

func (w *Watcher) read() {
	tick := time.NewTicker(readEvery)
	defer tick.Stop()
	for {
		select {
		case <-w.stop:
			return
		case <-tick.C:
			w.mu.Lock()
			w.opens.expire()
			w.drain()
			w.fold() // now, and not when somebody waits for it: most of a busy host's events are about other trees
			w.mu.Unlock()
		}
	}
}

// Changed implements [rootsync.Tracker].
func (w *Watcher) Changed(ctx context.Context) (rootsync.Dirty, error) {
	if err := ctx.Err(); err != nil {
		return rootsync.Dirty{}, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	var opened map[inode]struct{}
	if haste.In(ctx) {
		opened = w.opens.take()
	} else {
		w.opens.restart()
	}
	// Processes first: a file that one closes after this look raises an event, which is read below.
	used, err := w.users.look(ctx, opened)
	if err != nil {
		w.opens.stop()
		return rootsync.Dirty{}, fmt.Errorf("files in use: %w", err)
	}
	w.catchUp()
	if w.users.lookAtHost(&used, w.seen.visited || w.lost != "") {
		w.seen.visited = false
		w.catchUp()
	}
	if w.seen.overlaid {
		w.users.overlay = overlaid
	}
	d := w.seen.dirty(used, w.tree.dev)
	d.Reason = cmp.Or(w.lost, used.lost, w.users.overlay)
	d.Lost = d.Reason != ""
	visited := w.seen.visited
	w.lost, w.seen = "", newChanges()
	w.seen.visited = visited
	return d, nil
}

// catchUp takes in all events so far, after a look at processes.
func (w *Watcher) catchUp() {
	if w.drain(); w.tree.overlay && w.lost == "" {
		closed, err := w.tree.closed(w.raw)
		if err != nil {
			w.lose(err.Error())
		}
		maps.Copy(w.users.last.mapped, closed)
	}
	w.fold()
}

// lose gives up what is known: only a look at the whole tree helps.
func (w *Watcher) lose(why string) {
	if w.lost == "" {
		w.lost = why
	}
	clear(w.raw)
	clear(w.seen.names)
	clear(w.seen.inodes)
	clear(w.users.namespaces) // an overlay may be mounted unnoticed
}

// drain reads the events that are there now.
func (w *Watcher) drain() {
	if err := w.events.Drain(w.add); err != nil {
		w.lose(err.Error())
	}
}

func (w *Watcher) add(e fanotify.Event) {
	mask, info := e.Mask, e.Info
	if e.Own {
		mask &^= unix.FAN_OPEN
	}
	switch {
	case mask&unix.FAN_Q_OVERFLOW != 0:
		w.lose("the kernel's queue of events has overflowed")
	case w.lost != "", mask == 0:
	default:
		if had, ok := w.raw[string(info)]; !ok || had|mask != had {
			w.raw[string(info)] = had | mask
		}
	}
}

// fold resolves the events that were read.
func (w *Watcher) fold() {
	if w.lost != "" || len(w.raw) == 0 {
		return
	}
	if err := w.tree.resolve(w.raw, &w.seen); err != nil {
		w.lose(err.Error())
		return
	}
	clear(w.raw)
	if w.seen.size() > keepMost {
		w.lose(fmt.Sprintf("more than %d changes", keepMost))
	}
}
