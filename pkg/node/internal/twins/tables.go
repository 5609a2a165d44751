package twins

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/eventpoll"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// table is the changes of a twin's descriptors, in their order.
type table struct {
	unwatch []watch
	close   []int
	install []*fdinfo.FdinfoEntry // of the last dump
	mark    []*fdinfo.FdinfoEntry // with another FD_CLOEXEC
	watch   []watch
}

// watch is an entry of the epoll instance that a descriptor refers to.
type watch struct {
	instance int
	*eventpoll.EventpollTfdEntry
}

func (u *Update) table(pid int) *table {
	if u.tables[pid] == nil {
		u.tables[pid] = &table{}
	}
	return u.tables[pid]
}

// compareTables pairs the files that a process has under the same number in both dumps.
func (u *Update) compareTables(was, now *process) error {
	stays := func(a, b *fdinfo.FdinfoEntry) bool {
		return a != nil && b != nil && a.GetType() == b.GetType() && !isConnection(u.early.files[a.GetId()]) && !isConnection(u.last.files[b.GetId()]) &&
			u.pairs.pair(a.GetId(), b.GetId())
	}
	for fd, b := range now.fds {
		a := was.fds[fd]
		if b.XattrSecuritySelinux != nil || len(b.ProtoReflect().GetUnknown()) > 0 {
			return fmt.Errorf("descriptor %d has a label", fd)
		}
		if !stays(a, b) {
			u.table(now.pid).install = append(u.table(now.pid).install, b)
			continue
		}
		if u.pairs.holder[b.GetId()] = (carry.Ref{PID: now.pid, FD: fd}); a.GetFlags() != b.GetFlags() {
			u.table(now.pid).mark = append(u.table(now.pid).mark, b)
		}
	}
	for fd, a := range was.fds {
		if !isConnection(u.early.files[a.GetId()]) && !stays(a, now.fds[fd]) {
			u.table(now.pid).close = append(u.table(now.pid).close, fd)
		}
	}
	return nil
}

// planTables finds where each new descriptor comes from.
func (u *Update) planTables() error {
	connections := map[uint32]bool{}
	for pid, t := range u.tables {
		for _, e := range t.install {
			f := u.last.files[e.GetId()]
			if _, held := u.pairs.holder[e.GetId()]; held {
				continue
			}
			if !isConnection(f) || signals(f) {
				return fmt.Errorf("%s has opened %s", u.early.processes[pid].name(), describe(f))
			}
			connections[e.GetId()] = true
		}
	}
	u.connections = slices.Sorted(maps.Keys(connections))
	return nil
}

// watched is the file of an entry of one of its epoll instances. CRIU lists only entries whose files each holder has under their numbers.
func (p *process) watched(e *eventpoll.EventpollTfdEntry) uint32 {
	return p.fds[int(e.GetTfd())].GetId()
}

// compareEpoll plans the changes of an instance's entries.
func (u *Update) compareEpoll(id uint32, was, now []*eventpoll.EventpollTfdEntry) error {
	at, held := u.pairs.holder[id]
	if !held {
		return errors.New("no process has kept its descriptor")
	}
	before := u.early.processes[at.PID]
	after := cmp.Or(u.last.processes[at.PID], before)
	left := map[uint32]*eventpoll.EventpollTfdEntry{}
	for _, e := range was {
		if !isConnection(u.early.files[before.watched(e)]) {
			left[e.GetTfd()] = e
		}
	}
	var added []*eventpoll.EventpollTfdEntry
	for _, b := range now {
		if len(b.ProtoReflect().GetUnknown()) > 0 {
			return errors.New("an entry is of an unknown kind")
		}
		a := left[b.GetTfd()]
		if paired, ok := u.pairs.early[after.watched(b)]; ok && a != nil && paired == before.watched(a) && a.GetEvents() == b.GetEvents() && a.GetData() == b.GetData() {
			delete(left, b.GetTfd())
		} else {
			added = append(added, b)
		}
	}
	if len(left)+len(added) == 0 {
		return nil
	}
	t := u.table(at.PID)
	for _, e := range left {
		t.unwatch = append(t.unwatch, watch{at.FD, e})
	}
	for _, e := range added {
		t.watch = append(t.watch, watch{at.FD, e})
	}
	return nil
}

func (u *Update) changeTables() error {
	if len(u.tables) == 0 {
		return nil
	}
	sockets, err := u.connect()
	if err != nil {
		return err
	}
	holder, err := unix.PidfdOpen(u.cfg.CRIU(), 0)
	if err != nil {
		return err
	}
	defer unix.Close(holder)
	lend := func(id uint32, use func(fd int) error) error {
		if at, held := u.pairs.holder[id]; held {
			return u.with(at, use)
		}
		fd, err := unix.PidfdGetfd(holder, sockets[id], 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return use(fd)
	}
	return inject.Run(u.guest, func(s *inject.Session) error {
		for pid, t := range u.tables {
			u.guest.Changed(u.twins[pid].hosts[0])
			task, err := s.Task(pid)
			if err == nil {
				err = t.apply(task, lend)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// connect has CRIU restore the connections, and returns its descriptors of them.
func (u *Update) connect() (map[uint32]int, error) {
	for _, id := range u.connections {
		socket := proto.CloneOf(u.last.files[id].Isk)
		for _, field := range []protowire.Number{fieldCreatorUID, fieldCreatorGID} { // CRIU is outside of the user namespace
			creator, _ := criuimg.TakeNumber(socket, field)
			if !u.guest.Container.Spec.Privileged && creator >= cluster.IDRange {
				return nil, fmt.Errorf("a socket of the id %d", creator)
			}
			criuimg.AddNumber(socket, field, uint64(u.guest.IDBase())+creator)
		}
		entry, err := proto.Marshal(socket)
		if err == nil {
			_, err = u.holder.order(orderConnection, 0, entry)
		}
		if err != nil {
			return nil, err
		}
	}
	sockets := map[uint32]int{}
	for place, id := range u.connections {
		fd, err := u.holder.order(orderOpen, 0, nil, uint64(place))
		if err != nil {
			return nil, fmt.Errorf("restore a connection: %w", err)
		}
		sockets[id] = int(fd)
	}
	_, err := u.holder.order(orderSettle, 0, nil)
	return sockets, err
}

func (t *table) apply(task *inject.Task, lend func(id uint32, use func(fd int) error) error) (err error) {
	do := func(number uintptr, args ...any) {
		if err == nil {
			err = task.Do(number, args...)
		}
	}
	for _, w := range t.unwatch {
		do(unix.SYS_EPOLL_CTL, w.instance, unix.EPOLL_CTL_DEL, int(w.GetTfd()), 0)
	}
	for _, fd := range t.close {
		do(unix.SYS_CLOSE, fd)
	}
	if err == nil && len(t.install) > 0 {
		err = t.reserve(task)
	}
	for _, e := range t.install {
		if err == nil {
			err = lend(e.GetId(), func(fd int) error {
				return task.Lend(fd, func(fd int) error {
					return task.Do(unix.SYS_DUP3, fd, int(e.GetFd()), int(e.GetFlags()&unix.FD_CLOEXEC)*unix.O_CLOEXEC)
				})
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

// reserve takes the numbers of the new descriptors, so that none is used for handing them over.
func (t *table) reserve(task *inject.Task) error {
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
