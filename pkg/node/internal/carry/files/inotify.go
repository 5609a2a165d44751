package files

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

const inotifyLink = "anon_inode:inotify"

// Inotify is the unit that waits for unread events, which nothing can put into a queue, and discards the events that the
// restore has caused. It must run after every unit that touches files.
type Inotify struct {
	Used bool
	Next map[carry.Ref]int // the number of each instance's next watch
}

// Name implements [carry.Unit].
func (*Inotify) Name() string { return "inotify" }

// Busy implements [carry.Waiter].
func (u *Inotify) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	err = g.EachFile(inotifyLink, func(f carry.File) error {
		u.Used = true
		return f.With(func(fd int) error {
			if carry.Poll(fd, 0)&unix.POLLIN != 0 && cgroupWatches(fd) == nil {
				reason := fmt.Sprintf("has unread inotify events (descriptor %d)", f.FD)
				found = append(found, f.Process.Blocker("inotify", reason, "try again when it has read them, or "+carry.RestartRemedy))
			}
			return nil
		})
	})
	return found, err
}

// Restore implements [carry.Restorer].
func (u *Inotify) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held || !u.Used {
		return nil
	}
	buf := make([]byte, 16<<10)
	return g.EachFile(inotifyLink, func(f carry.File) error {
		return f.With(func(fd int) (err error) {
			for err == nil && carry.Poll(fd, 0)&unix.POLLIN != 0 {
				_, err = unix.Read(fd, buf)
			}
			if next := u.Next[f.Ref()]; next > 0 && err == nil {
				err = unix.IoctlSetInt(fd, inotifySetNextWD, next)
			}
			return errors.Join(err, notifyModified(cgroupWatches(fd)))
		})
	})
}
