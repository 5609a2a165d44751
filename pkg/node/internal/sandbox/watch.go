package sandbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
)

// Watcher waits for the end of init processes through pidfds: that works for children and for processes of an earlier agent alike.
type Watcher struct {
	mu    sync.Mutex
	inits map[string]watchedInit // by CTID
	epoll int                    // has their pidfds, so it is readable once one has ended
	event int                    // an eventfd that interrupts poll
	err   error                  // from making these two
	exits chan string
}

type watchedInit struct{ pid, pidfd int }

func newWatcher() *Watcher {
	epoll, errEpoll := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	event, errEvent := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	return &Watcher{inits: map[string]watchedInit{}, epoll: epoll, event: event, err: errors.Join(errEpoll, errEvent), exits: make(chan string, 64)}
}

// add begins to watch the init of a container; a process that is already gone counts as an exit at once.
func (w *Watcher) add(ctid string, pid int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fd, err := unix.PidfdOpen(pid, 0)
	if err == nil {
		if err = unix.EpollCtl(w.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN}); err != nil {
			unix.Close(fd)
		}
	}
	if err != nil {
		wait.TrySend(w.exits, ctid)
		return
	}
	w.drop(ctid)
	w.inits[ctid] = watchedInit{pid, fd}
}

// drop is called with mu held.
func (w *Watcher) drop(ctid string) {
	if p, ok := w.inits[ctid]; ok {
		// Closing would not do that while a child that has not yet run its program has the descriptor.
		_ = unix.EpollCtl(w.epoll, unix.EPOLL_CTL_DEL, p.pidfd, nil)
		unix.Close(p.pidfd)
		delete(w.inits, ctid)
	}
}

// watched lists who is watched.
func (w *Watcher) watched() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.inits))
}

// AllAlive tells with one system call that no watched process has ended.
func (w *Watcher) AllAlive() bool { return !hasEnded(w.epoll) }

// Alive tells whether pid is the container's watched init and has not ended. all is a recent result of AllAlive.
func (w *Watcher) Alive(ctid string, pid int, all bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	p, ok := w.inits[ctid]
	return ok && p.pid == pid && (all || !hasEnded(p.pidfd))
}

func (w *Watcher) interrupt() {
	one := [8]byte{1}
	_, _ = unix.Write(w.event, one[:])
}

// poll blocks until a watched process ended, or until an interrupt, and returns who ended.
func (w *Watcher) poll() ([]string, error) {
	fds := []unix.PollFd{{Fd: int32(w.epoll), Events: unix.POLLIN}, {Fd: int32(w.event), Events: unix.POLLIN}}
	if _, err := unix.Poll(fds, -1); err != nil && !errors.Is(err, unix.EINTR) {
		return nil, fmt.Errorf("poll pidfds: %w", err)
	}
	var buf [8]byte
	_, _ = unix.Read(w.event, buf[:])
	var ended []string
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, p := range w.inits {
		if hasEnded(p.pidfd) {
			w.drop(id)
			ended = append(ended, id)
		}
	}
	return ended, nil
}

func hasEnded(pidfd int) bool {
	fds := []unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}
	n, err := unix.Poll(fds, 0)
	return err == nil && n == 1
}

// Run watches all inits until ctx ends, those included that an earlier agent started, cleans up after the ones that exit, and sees to it that
// the consoles are kept.
func (h *Host) Run(ctx context.Context) error {
	if h.watch.err != nil {
		return fmt.Errorf("watch containers: %w", h.watch.err)
	}
	for _, ctid := range h.Known() {
		if _, st, pid, err := h.Running(ctid); err != nil {
			h.log.Warn("cannot watch container", "ctid", ctid, "err", err)
		} else if st != libcontainer.Stopped {
			h.watch.add(ctid, pid)
			h.watchMemory(ctid, pid)
		}
	}
	defer h.launcher.Retire()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.watchExits(ctx) })
	g.Go(func() error { return h.keepConsoles(ctx) })
	g.Go(func() error { h.copies.WatchDisks(ctx); return nil })
	if h.lxcfs != nil {
		g.Go(func() error { return h.keepProcFiles(ctx) })
	}
	g.Go(func() error { return h.guard.Run(ctx) })
	return g.Wait()
}

func (h *Host) watchExits(ctx context.Context) error {
	stop := context.AfterFunc(ctx, h.watch.interrupt)
	defer stop()
	for ctx.Err() == nil {
		ended, err := h.watch.poll()
		if err != nil {
			return err
		}
		for _, id := range ended {
			h.afterExit(id)
			wait.TrySend(h.watch.exits, id)
		}
	}
	return ctx.Err()
}

// afterExit cleans up after an init that ended by itself.
func (h *Host) afterExit(ctid string) {
	defer h.copies.Lock(ctid)()
	lc, st, _, err := h.Running(ctid)
	if err == nil && st != libcontainer.Stopped {
		return // started again meanwhile
	}
	if err == nil && lc == nil {
		return // whoever ended it has cleaned up
	}
	status, known := monitor.Read(h.StatusFile(ctid), StatusPatience) // before clean: liveCopy waits for it only until then
	if err == nil {
		err = h.Clean(ctid)
	}
	if err != nil {
		h.log.Error("clean up after a container's exit", "ctid", ctid, "err", err)
		return
	}
	h.log.Info("container ended", "ctid", ctid)
	if known {
		h.consoles.Note(ctid, "init "+status.String())
	}
}

// Exits delivers the CTID of each container whose init ended, after its remains were cleaned up.
func (w *Watcher) Exits() <-chan string { return w.exits }
