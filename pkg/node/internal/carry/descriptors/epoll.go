package descriptors

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Epoll is the unit for what CRIU drops of epoll sets: the entries that not every holder of the set has under their number, and the fact
// that an entry has fired. It runs after the units that replace files, and before those that cause events.
type Epoll struct{ Sets []*set }

// Name implements [carry.Unit].
func (*Epoll) Name() string { return "epoll" }

const modes = unix.EPOLLET | unix.EPOLLONESHOT | unix.EPOLLEXCLUSIVE | unix.EPOLLWAKEUP

// spent: it is a one-shot entry that has fired.
func (e entry) spent() bool { return e.Events&^modes == 0 }

func (e entry) edgeTriggered() bool { return e.Events&(unix.EPOLLET|unix.EPOLLONESHOT) == unix.EPOLLET }

// pollable tells whether the agent may poll the file. The answer of a signalfd depends on who asks, some files of /proc report an event
// only once, and either may be in a nested set.
func (e entry) pollable() bool {
	return slices.ContainsFunc([]string{"socket:", "pipe:", "anon_inode:[eventfd]", "anon_inode:[timerfd]", "anon_inode:inotify", "anon_inode:[pidfd]", "/dev/pt"},
		func(prefix string) bool { return strings.HasPrefix(e.link, prefix) })
}

func (s *set) any(match func(entry) bool) bool { return slices.ContainsFunc(s.Entries, match) }

// Detect implements [carry.Detector].
func (*Epoll) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	sets, err := readSets(g)
	return objections(g, sets), err
}

func objections(g *carry.Guest, sets []*set) (found []cluster.Blocker) {
	for _, s := range sets {
		first := s.holders[0]
		for _, e := range s.Entries {
			own := e.File == carry.Ref{PID: first.Process.PID, FD: e.Number}
			switch {
			case own || e.File.PID != 0 && g.CRIUHas("shared-epoll") || e.File.PID == 0 && s.changed(&e):
			case e.File.PID == 0:
				found = append(found, refuse("has inode %d in an epoll set (descriptor %d), and no descriptor leads to it", e.inode, first.FD).against(first.Process)...)
			default:
				found = append(found, needsCRIU("has a file in an epoll set (descriptor %d) that is not its descriptor %d", first.FD, e.Number).against(first.Process)...)
			}
		}
	}
	return found
}

// Save implements [carry.Saver].
func (u *Epoll) Save(g *carry.Guest) (err error) {
	if u.Sets, err = readSets(g); err != nil {
		return err
	}
	if !g.Supported(u) { // then it also runs before the freeze, and entries come and go
		for _, s := range u.Sets {
			if s.any(func(e entry) bool { return e.Foreign && e.File.PID != 0 }) {
				g.Require(u, "epoll sets with the files of other processes")
			}
		}
		return nil
	}
	if found := objections(g, u.Sets); len(found) > 0 {
		return cluster.Blockers(found)
	}
	for _, s := range u.Sets {
		if s.any(func(e entry) bool { return !e.pollable() }) {
			continue
		}
		for i, e := range s.Entries {
			if e.edgeTriggered() {
				if s.Entries[i].Ready, err = ready(g, e.File); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// Dumped implements [carry.Editor]. The kernel does not show which edges are still to be reported, only whether any is. Asked now, that
// covers all that the images hold.
func (u *Epoll) Dumped(g *carry.Guest, _ string) (err error) {
	u.Sets = slices.DeleteFunc(u.Sets, func(s *set) bool {
		if s.any(func(e entry) bool { return e.Ready != 0 }) {
			pending, failed := ready(g, s.holders[0].Ref())
			err = errors.Join(err, failed)
			for i, e := range s.Entries {
				s.Entries[i].Reported = e.Ready != 0 && pending == 0
			}
		}
		return !s.any(func(e entry) bool { return e.Foreign || e.Reported || e.spent() })
	})
	if err != nil {
		return fmt.Errorf("poll a set: %w", err)
	}
	return nil
}

const anyEvent = unix.POLLIN | unix.POLLPRI | unix.POLLOUT | unix.POLLRDHUP

// ready polls a descriptor for everything.
func ready(g *carry.Guest, r carry.Ref) (events int16, err error) {
	err = g.With(r, func(fd int) error {
		for fds := []unix.PollFd{{Fd: int32(fd), Events: anyEvent}}; ; {
			if _, err := unix.Poll(fds, 0); err != unix.EINTR {
				events = fds[0].Revents
				return err
			}
		}
	})
	return events, err
}
