package fswatch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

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
	pids   func() ([]int, error)
	events int // fanotify's descriptor
	stop   chan struct{}
	ended  sync.WaitGroup

	mu   sync.Mutex
	buf  []byte
	raw  map[string]uint64 // an event's information records -> what happened
	seen changes
	lost string // why nothing can be said before the next answer

	mapped map[inode]struct{} // at the last call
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
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK|unix.FAN_UNLIMITED_MARKS|
		unix.FAN_REPORT_DFID_NAME_TARGET|queue, 0)
	switch err {
	case nil:
	case unix.EPERM:
		return nil, errors.New("no permission: fanotify needs CAP_SYS_ADMIN")
	case unix.EINVAL, unix.ENOSYS:
		return nil, errors.New("this kernel can't report files by handle: Linux 5.17 or newer is needed")
	default:
		return nil, fmt.Errorf("fanotify_init: %w", err)
	}
	if err := mark(fd, t.root); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return &Watcher{
		tree: t, pids: pids, events: fd, stop: make(chan struct{}),
		buf: make([]byte, 256<<10), raw: make(map[string]uint64), seen: newChanges(),
	}, nil
}

// mark asks for the events of the whole file system. In a btrfs subvolume the kernel refuses that, but takes a directory above it.
func mark(fd, dir int) error {
	dir, err := unix.Dup(dir)
	for err == nil {
		err = unix.FanotifyMark(fd, unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, watched, dir, ".")
		if err != unix.EXDEV {
			break
		}
		up, upErr := unix.Openat2(dir, "..", &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV})
		if upErr != nil || sameFile(up, dir) {
			if upErr == nil {
				unix.Close(up)
			}
			break
		}
		unix.Close(dir)
		dir, err = up, nil
	}
	unix.Close(dir)
	switch err {
	case nil:
		return nil
	case unix.EXDEV:
		return errors.New("it is in a btrfs subvolume that is mounted by itself; mount the file system's top and put the tree below that")
	case unix.EOPNOTSUPP, unix.ENODEV:
		return errors.New("its file system has no persistent file handles (an overlay needs the mount options index=on,nfs_export=on)")
	}
	return fmt.Errorf("fanotify_mark: %w", err)
}

// Close implements [rootsync.Tracker].
func (w *Watcher) Close() error {
	close(w.stop)
	w.ended.Wait()
	w.tree.close()
	return unix.Close(w.events)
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
	// Processes first: a file that one closes after this look raises an event, which is read below.
	used, err := w.tree.inUse(w.pids)
	if err != nil {
		return rootsync.Dirty{}, fmt.Errorf("files in use: %w", err)
	}
	w.drain()
	var closed map[inode]struct{}
	if w.tree.overlay && w.lost == "" {
		if closed, err = w.tree.closed(w.raw); err != nil {
			w.lose(err.Error())
		}
	}
	w.fold()
	if w.lost == "" {
		w.lost = used.lost
	}
	if w.lost != "" {
		w.seen = newChanges()
	}
	if w.lost != "" || w.tree.overlay {
		// Nothing tells of the end of a mapping: its event is lost, or was raised on the overlay's layer only.
		maps.Copy(w.seen.inodes, w.mapped)
	}
	d := w.seen.dirty(used, w.tree.dev)
	d.Lost, d.Reason = w.lost != "", w.lost
	maps.Copy(used.mapped, closed) // for the next call
	w.lost, w.seen, w.mapped = "", newChanges(), used.mapped
	return d, nil
}

// lose gives up what is known: only a look at the whole tree helps.
func (w *Watcher) lose(why string) {
	if w.lost == "" {
		w.lost = why
	}
	clear(w.raw)
	w.seen = newChanges()
}

// drain reads the events that are there now.
func (w *Watcher) drain() {
	// On a busy host new ones come as fast as they are read: stop after those that were there at the beginning.
	waiting, err := unix.IoctlGetInt(w.events, unix.TIOCINQ)
	if err != nil {
		w.lose(fmt.Sprintf("fanotify: %v", err))
		return
	}
	for left := waiting / metadataLen; left > 0; {
		n, err := unix.Read(w.events, w.buf)
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EAGAIN:
			return
		case err != nil:
			w.lose(fmt.Sprintf("read events: %v", err))
			return
		}
		err = events(w.buf[:n], func(mask uint64, info []byte) {
			left--
			w.add(mask, info)
		})
		if err != nil {
			w.lose(err.Error())
		}
	}
}

func (w *Watcher) add(mask uint64, info []byte) {
	switch {
	case mask&unix.FAN_Q_OVERFLOW != 0:
		w.lose("the kernel's queue of events has overflowed")
	case w.lost != "":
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
