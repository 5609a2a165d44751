package container

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// watcher waits for the end of init processes through pidfds: that works for children and for processes of an earlier agent alike.
type watcher struct {
	mu    sync.Mutex
	inits map[string]watchedInit // by CTID
	epoll int                    // has their pidfds, so it is readable once one has ended
	event int                    // an eventfd that interrupts poll
	err   error                  // from making these two
	exits chan string
}

type watchedInit struct{ pid, pidfd int }

func newWatcher() *watcher {
	epoll, errEpoll := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	event, errEvent := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	return &watcher{inits: map[string]watchedInit{}, epoll: epoll, event: event, err: errors.Join(errEpoll, errEvent), exits: make(chan string, 64)}
}

// add begins to watch the init of a container; a process that is already gone counts as an exit at once.
func (w *watcher) add(ctid string, pid int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fd, err := unix.PidfdOpen(pid, 0)
	if err == nil {
		if err = unix.EpollCtl(w.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN}); err != nil {
			unix.Close(fd)
		}
	}
	if err != nil {
		select {
		case w.exits <- ctid:
		default:
		}
		return
	}
	w.drop(ctid)
	w.inits[ctid] = watchedInit{pid, fd}
}

// drop is called with mu held.
func (w *watcher) drop(ctid string) {
	if p, ok := w.inits[ctid]; ok {
		// Closing would not do that while a child that has not yet run its program has the descriptor.
		_ = unix.EpollCtl(w.epoll, unix.EPOLL_CTL_DEL, p.pidfd, nil)
		unix.Close(p.pidfd)
		delete(w.inits, ctid)
	}
}

// watched lists who is watched.
func (w *watcher) watched() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.inits))
}

// allAlive tells with one system call that no watched process has ended.
func (w *watcher) allAlive() bool { return !hasEnded(w.epoll) }

// alive tells whether pid is the container's watched init and has not ended. all is a recent result of allAlive.
func (w *watcher) alive(ctid string, pid int, all bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	p, ok := w.inits[ctid]
	return ok && p.pid == pid && (all || !hasEnded(p.pidfd))
}

func (w *watcher) interrupt() {
	one := [8]byte{1}
	_, _ = unix.Write(w.event, one[:])
}

// poll blocks until a watched process ended, or until an interrupt, and returns who ended.
func (w *watcher) poll() ([]string, error) {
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

// Exits delivers the CTID of each container whose init ended, after its remains were cleaned up. It is a hint to look: [Runtime.Copies]
// has the truth, and a reader that falls far behind loses hints.
func (r *Runtime) Exits() <-chan string { return r.watch.exits }

// Run watches all inits until ctx ends, those included that an earlier agent started, cleans up after the ones that exit, and sees to it that
// the consoles are kept.
func (r *Runtime) Run(ctx context.Context) error {
	if r.watch.err != nil {
		return fmt.Errorf("watch containers: %w", r.watch.err)
	}
	if err := r.watchRunning(); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.watchExits(ctx) })
	g.Go(func() error { return r.keepConsoles(ctx) })
	g.Go(func() error { r.watchDisks(ctx); return nil })
	if r.lxcfs != nil {
		g.Go(func() error { return r.keepProcFiles(ctx) })
	}
	if r.guard != nil {
		g.Go(func() error { return r.guard.Run(ctx) })
	}
	return g.Wait()
}

func (r *Runtime) watchExits(ctx context.Context) error {
	stop := context.AfterFunc(ctx, r.watch.interrupt)
	defer stop()
	for ctx.Err() == nil {
		ended, err := r.watch.poll()
		if err != nil {
			return err
		}
		for _, id := range ended {
			r.afterExit(id)
			select {
			case r.watch.exits <- id:
			default:
			}
		}
	}
	return ctx.Err()
}
