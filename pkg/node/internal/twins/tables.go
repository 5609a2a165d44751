package twins

import (
	"errors"
	"fmt"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/eventpoll"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// table is the changes of a twin's descriptors, in their order.
type table struct {
	close   []int
	install []*fdinfo.FdinfoEntry // of the last dump
	mark    []*fdinfo.FdinfoEntry // with another FD_CLOEXEC
	watch   []watch
}

func (t *table) none() bool { return len(t.close)+len(t.install)+len(t.mark)+len(t.watch) == 0 }

// watch is an entry of the epoll instance that a descriptor refers to.
type watch struct {
	instance int
	*eventpoll.EventpollTfdEntry
}

// compareTables pairs the files that a twin has under the same number as its original.
func (u *Update) compareTables(c *change) error {
	stays := map[int]bool{}
	for fd, b := range c.now.fds {
		a := c.was.fds[fd]
		if b.XattrSecuritySelinux != nil || len(b.ProtoReflect().GetUnknown()) > 0 {
			return fmt.Errorf("descriptor %d has a label", fd)
		}
		if stays[fd] = a != nil && a.GetType() == b.GetType() && u.pair(a.GetId(), b.GetId()); !stays[fd] {
			c.table.install = append(c.table.install, b)
		} else if a.GetFlags() != b.GetFlags() {
			c.table.mark = append(c.table.mark, b)
		}
	}
	for fd := range c.was.fds {
		if !stays[fd] {
			c.table.close = append(c.table.close, fd)
		}
	}
	return nil
}

// instance is a descriptor of an epoll instance in the last dump. As in a restore, its first holder in the tree adds the entries.
type instance struct {
	*change
	fd int
}

// planTables finds where each new descriptor comes from.
func (u *Update) planTables() error {
	for _, c := range u.changes {
		for fd, e := range c.now.fds {
			if e.GetType() == fdinfo.FdTypes_EVENTPOLL && u.instances[e.GetId()].change == nil {
				u.instances[e.GetId()] = instance{c, fd}
			}
		}
		for _, e := range c.table.install {
			var err error
			if was, paired := u.pairs.early[e.GetId()]; paired {
				err = u.hold(was)
			} else if _, planned := u.made[e.GetId()]; !planned {
				err = u.planFile(e.GetId())
			}
			if err != nil {
				return fmt.Errorf("%s has %s as descriptor %d: %w", c.now.name(), describe(u.last.files[e.GetId()]), e.GetFd(), errors.Join(err, u.unfit[e.GetId()]))
			}
		}
	}
	return nil
}

// watched is the file of an entry of one of its epoll instances; 0 if it has none. CRIU lists only entries whose files each holder has
// under their numbers.
func (p *process) watched(e *eventpoll.EventpollTfdEntry) uint32 {
	return p.fds[int(e.GetTfd())].GetId()
}

// compareEpoll plans the changes of an instance's entries.
func (u *Update) compareEpoll(id uint32) error {
	was, paired := u.pairs.early[id]
	before, after := u.holders[was], u.instances[id]
	if paired && before == nil || after.change == nil {
		return errors.New("no process has a descriptor of it")
	}
	left := map[uint32]*eventpoll.EventpollTfdEntry{}
	for _, e := range u.early.files[was].GetEpfd().GetTfd() {
		if before.watched(e) != 0 {
			left[e.GetTfd()] = e
		}
	}
	for _, b := range u.last.files[id].Epfd.Tfd {
		if len(b.ProtoReflect().GetUnknown()) > 0 {
			return errors.New("an entry is of an unknown kind")
		}
		a := left[b.GetTfd()]
		file, ok := u.pairs.early[after.now.watched(b)]
		if u.early.files[file].GetSgfd() != nil && before != nil && before.pid != after.pid() { // it waits for the signals of the process that has added it
			ok = false
		}
		if ok && a != nil && file == before.watched(a) && a.GetEvents() == b.GetEvents() && a.GetData() == b.GetData() {
			delete(left, b.GetTfd())
		} else {
			after.table.watch = append(after.table.watch, watch{after.fd, b})
		}
	}
	for fd := range left {
		u.unwatches = append(u.unwatches, func() error {
			return u.thread(before.twin, before.pid).do(unix.SYS_EPOLL_CTL, uint64(before.fd), unix.EPOLL_CTL_DEL, uint64(fd), 0)
		})
	}
	return nil
}

// changeTables also makes the settings that take no right away. Files are closed first: a new one may want the same address.
func (u *Update) changeTables() error {
	defer u.closeFiles()
	changes := u.those(func(c *change) bool { return !c.table.none() || len(c.raises)+len(c.settings) > 0 })
	if len(changes)+len(u.contents) == 0 {
		return nil
	}
	return inject.Run(u.guest, func(s *inject.Session) error {
		err := each(s, changes, func(c *change, t *inject.Task) error {
			if err := errors.Join(inTurn(t, c.raises), c.table.makeRoom(t)); err != nil {
				return err
			}
			return inTurn(t, c.settings)
		})
		if err == nil && len(u.makers) > 0 {
			err = u.withOpener(s, func(o *opener) (err error) {
				for _, make := range u.makers {
					if err = make(o); err != nil {
						break
					}
				}
				return err
			})
		}
		for _, step := range append([]func() error{u.makeSockets}, u.contents...) {
			if err == nil {
				err = step()
			}
		}
		for _, id := range u.owned {
			if err == nil {
				err = u.withOpener(s, func(o *opener) error { return o.setOwner(id) })
			}
		}
		if err != nil {
			return err
		}
		return each(s, changes, func(c *change, t *inject.Task) error { return c.table.fill(t, u.descriptor) })
	})
}

// makeRoom also takes the numbers of the new descriptors, so that none is used for handing them over.
func (t *table) makeRoom(task *inject.Task) (err error) {
	for _, fd := range t.close {
		err = errors.Join(err, task.Do(unix.SYS_CLOSE, fd))
	}
	if err != nil || len(t.install) == 0 {
		return err
	}
	filler, err := task.Call(unix.SYS_EVENTFD2, 0, 0)
	spare := true
	for _, e := range t.install {
		if fd := int(e.GetFd()); fd == filler {
			spare = false
		} else if err == nil {
			err = task.Do(unix.SYS_DUP3, filler, fd, 0)
		}
	}
	if err == nil && spare {
		err = task.Do(unix.SYS_CLOSE, filler)
	}
	return err
}

func (t *table) fill(task *inject.Task, descriptor func(id uint32) int) (err error) {
	do := func(number uintptr, args ...any) {
		if err == nil {
			err = task.Do(number, args...)
		}
	}
	for _, e := range t.install {
		if err == nil {
			err = task.Lend(descriptor(e.GetId()), func(fd int) error {
				return task.Do(unix.SYS_DUP3, fd, int(e.GetFd()), int(e.GetFlags()&unix.FD_CLOEXEC)*unix.O_CLOEXEC)
			})
		}
	}
	for _, e := range t.mark {
		do(unix.SYS_FCNTL, int(e.GetFd()), unix.F_SETFD, int(e.GetFlags()))
	}
	for _, w := range t.watch {
		event := unix.EpollEvent{Events: w.GetEvents(), Fd: int32(w.GetData()), Pad: int32(w.GetData() >> 32)}
		do(unix.SYS_EPOLL_CTL, w.instance, unix.EPOLL_CTL_ADD, int(w.GetTfd()), inject.Bytes(&event))
	}
	return err
}
