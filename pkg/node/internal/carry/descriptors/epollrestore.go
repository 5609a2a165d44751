package descriptors

import (
	"errors"
	"fmt"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// Restore implements [carry.Restorer].
func (u *Epoll) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Sets) == 0 {
		return nil
	}
	return inject.Run(g, func(session *inject.Session) error {
		for _, s := range u.Sets {
			if err := (restorer{g, session}).restore(s); err != nil {
				return fmt.Errorf("the set that is %v: %w", s.Entries[0].Set, err)
			}
		}
		return nil
	})
}

type restorer struct {
	guest   *carry.Guest
	session *inject.Session
}

// restore has the entries that had fired fire again, and fetches those events. Entries that fire along with them are added anew.
func (r restorer) restore(s *set) error {
	fetch := false
	for _, e := range s.Entries {
		add := e.Foreign
		fetch = fetch || e.spent() || e.Reported
		if e.spent() {
			events, undo, err := r.makeReady(e)
			if err != nil {
				return err
			}
			defer undo()
			if events != 0 {
				e.Events, add = e.Events|anyEvent, true
			}
		}
		if add {
			if err := r.add(e); err != nil {
				return err
			}
		}
	}
	if !fetch {
		return nil
	}
	fired, err := r.fetch(s)
	for _, e := range s.Entries {
		again := fired[e.Data] && !e.spent() && e.Events&(unix.EPOLLET|unix.EPOLLONESHOT) != 0
		if again && e.Reported && err == nil {
			var now int16
			now, err = ready(r.guest, e.File)
			again = now&^e.Ready != 0
		}
		if again && err == nil {
			err = r.add(e)
		}
	}
	return err
}

// makeReady returns the events of an entry's file. An empty pipe has none, so it holds a byte until undo.
func (r restorer) makeReady(e entry) (events int16, undo func(), err error) {
	undo = func() {}
	f, err := r.guest.File(e.File)
	if err != nil {
		return 0, undo, err
	}
	if events, err = ready(r.guest, e.File); err != nil || events != 0 || !strings.HasPrefix(f.Link, "pipe:") {
		return events, undo, err
	}
	both, err := unix.Open(f.Path(), unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, undo, err
	}
	one := []byte{0}
	if carry.Poll(both, 0) != 0 { // it is the writing end of a full one
		return 0, undo, unix.Close(both)
	}
	_, err = unix.Write(both, one)
	return unix.POLLIN, func() { _, _ = unix.Read(both, one); unix.Close(both) }, err
}

// fetch takes the pending events of a set, and returns their data.
func (r restorer) fetch(s *set) (fired map[uint64]bool, err error) {
	events, at, n := make([]unix.EpollEvent, len(s.Entries)), s.Entries[0].Set, 0
	if s.any(func(e entry) bool { return e.Reported }) { // then all are pollable
		err = r.guest.With(at, func(fd int) (err error) { n, err = unix.EpollWait(fd, events, 0); return err })
	} else if t, failed := r.session.Task(at.PID); failed != nil {
		err = failed
	} else {
		raw := unsafe.Slice((*byte)(unsafe.Pointer(&events[0])), uintptr(len(events))*unsafe.Sizeof(events[0]))
		n, err = t.Call(unix.SYS_EPOLL_PWAIT, at.FD, raw, len(events), 0, 0)
	}
	fired = map[uint64]bool{}
	for _, event := range events[:max(n, 0)] {
		fired[uint64(uint32(event.Fd))|uint64(uint32(event.Pad))<<32] = true
	}
	return fired, err
}

// add puts an entry into its set, in the place of one that is there.
func (r restorer) add(e entry) error {
	t, err := r.session.Task(e.Set.PID)
	if err != nil {
		return err
	}
	add := func(set int) error {
		if err := t.Do(unix.SYS_EPOLL_CTL, set, unix.EPOLL_CTL_DEL, e.Number, 0); err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
		return t.Do(unix.SYS_EPOLL_CTL, set, unix.EPOLL_CTL_ADD, e.Number, inject.Bytes(&unix.EpollEvent{Events: e.Events, Fd: int32(e.Data), Pad: int32(e.Data >> 32)}))
	}
	if e.File == (carry.Ref{PID: e.Set.PID, FD: e.Number}) {
		return add(e.Set.FD)
	}
	return r.guest.With(e.File, func(file int) error {
		return t.Lend(file, func(file int) error {
			return asNumber(t, file, e.Number, func(displaced int) error {
				if e.Set.FD == e.Number {
					return add(displaced)
				}
				return add(e.Set.FD)
			})
		})
	})
}

// asNumber runs use while a descriptor of the task also has another number. What had that number is displaced meanwhile.
func asNumber(t *inject.Task, fd, number int, use func(displaced int) error) error {
	if fd == number {
		return use(-1)
	}
	flags, err := t.Call(unix.SYS_FCNTL, number, unix.F_GETFD)
	if errors.Is(err, unix.EBADF) {
		return errors.Join(t.Do(unix.SYS_DUP3, fd, number, 0), use(-1), t.Do(unix.SYS_CLOSE, number))
	}
	displaced, failed := t.Call(unix.SYS_DUP, number)
	if err := errors.Join(err, failed); err != nil {
		return err
	}
	return errors.Join(t.Do(unix.SYS_DUP3, fd, number, 0), use(displaced),
		t.Do(unix.SYS_DUP3, displaced, number, flags&unix.FD_CLOEXEC*unix.O_CLOEXEC), t.Do(unix.SYS_CLOSE, displaced))
}
