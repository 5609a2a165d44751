package twins

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// A pidfd, which go-criu does not know, and the fields of its entry.
const (
	typePidfd fdinfo.FdTypes = 20

	pidfdID, pidfdInode, pidfdFlags, pidfdPID, pidfdOwner protowire.Number = 1, 2, 3, 4, 5
)

// mostNew limits the files that an update opens for descriptors, and those for mappings. No estimate counts them, and planning one takes a look at all.
const mostNew = 2000

var errTooMany = fmt.Errorf("more than %d files are new", mostNew)

// identity tells which object of the source's kernel an open file is, where it has only one. It is zero for the others.
type identity struct {
	kind   fdinfo.FdTypes
	number uint64
	access uint32
}

func identityOf(f *fdinfo.FileEntry) identity {
	switch {
	case f.GetPipe() != nil:
		return identity{f.GetType(), uint64(f.Pipe.GetPipeId()), f.Pipe.GetFlags() & unix.O_ACCMODE}
	case f.GetMemfd() != nil:
		return identity{f.GetType(), uint64(f.Memfd.GetInodeId()), f.Memfd.GetFlags() & unix.O_ACCMODE}
	case f.GetTty() != nil:
		return identity{f.GetType(), uint64(f.Tty.GetTtyInfoId()), f.Tty.GetFlags() & unix.O_ACCMODE}
	}
	if part, d := field(f, "ino"); d != nil && !isConnection(f) {
		return identity{f.GetType(), part.Get(d).Uint(), 0}
	}
	return identity{}
}

// pairMoved finds the files that are now under other numbers, or in other processes.
func (u *Update) pairMoved() {
	var free map[identity][]uint32
	for _, c := range u.changes {
		for _, e := range c.table.install {
			now := identityOf(u.last.files[e.GetId()])
			if _, paired := u.pairs.early[e.GetId()]; paired || now == (identity{}) {
				continue
			}
			if free == nil {
				free = map[identity][]uint32{}
				for id, f := range u.early.files {
					if _, paired := u.pairs.last[id]; !paired {
						free[identityOf(f)] = append(free[identityOf(f)], id)
					}
				}
			}
			_ = slices.ContainsFunc(free[now], func(was uint32) bool { return u.pair(was, e.GetId()) })
		}
	}
}

// planFile plans to make one of the last dump, blank, and its changes.
func (u *Update) planFile(id uint32) (err error) {
	f := u.last.files[id]
	if f == nil {
		return errors.New("the images lack a file")
	}
	if u.made[id] = -1; take(proto.CloneOf(f), "flags")&unix.O_ASYNC != 0 {
		return errors.New("it sends signals")
	}
	if ownerOf(f).GetPid()|ownerOf(f).GetSignum() != 0 {
		u.owned = append(u.owned, id)
	}
	if f.Isk != nil {
		if u.sockets = append(u.sockets, id); f.Isk.GetType() == unix.SOCK_RAW || f.Isk.GetProto() != unix.IPPROTO_TCP && f.Isk.GetProto() != unix.IPPROTO_UDP {
			return errors.New("it is neither TCP nor UDP")
		}
		return nil
	}
	if len(u.made)-len(u.sockets) > mostNew {
		return errTooMany
	}
	blank, now := anonymous(f), anonymous(f)
	make, err := u.maker(id, blank)
	if err != nil {
		return err
	}
	if make != nil {
		u.makers = append(u.makers, func(o *opener) (err error) {
			if u.made[id], err = make(o); err != nil {
				err = fmt.Errorf("make %s: %w", describe(f), err)
			}
			return err
		})
	}
	u.edits[id], err = u.compareFile(blank, now, 0, id)
	return err
}

type maker func(*opener) (int, error)

func calling(number uintptr, args ...any) maker {
	return func(o *opener) (int, error) { return o.make(number, args...) }
}

// maker turns an entry into that of the file that the result makes. That is nil for an end that is made with the other.
func (u *Update) maker(id uint32, f *fdinfo.FileEntry) (make maker, err error) {
	if f.GetType() == typePidfd {
		return pidfdMaker(criuimg.TakeMessage(proto.CloneOf(f), fieldPidfd))
	}
	if f.Reg != nil {
		f.Reg.Pos = nil
		return func(o *opener) (int, error) {
			return o.open(id, int(u.last.files[id].Reg.GetFlags()))
		}, u.checkPath(id)
	}
	if m := u.last.files[id].Memfd; m != nil {
		f.Memfd.Pos, f.Memfd.Flags = nil, new(m.GetFlags()&^settable)
		return func(*opener) (int, error) { return u.openMemfd(m, int(m.GetFlags()), false) }, u.checkPath(id)
	}
	if f.Fifo != nil {
		f.Fifo.RegfId = nil
		return u.fifoMaker(u.last.files[id].Fifo)
	}
	part, flags := field(f, "flags")
	if flags == nil || part.Get(flags).Uint()&^(unix.O_ACCMODE|settable) != 0 {
		return nil, errors.New("no update makes that")
	}
	part.Set(flags, protoreflect.ValueOfUint32(uint32(part.Get(flags).Uint())&^settable))
	unknown := proto.Clone(part.Interface())
	switch {
	case f.Efd != nil:
		make, f.Efd.Counter = calling(unix.SYS_EVENTFD2, 0, 0), nil
	case f.Epfd != nil:
		make = calling(unix.SYS_EPOLL_CREATE1, 0)
	case f.Tfd != nil:
		make = calling(unix.SYS_TIMERFD_CREATE, int(f.Tfd.GetClockid()), 0)
		criuimg.TakeNumber(unknown, fieldDue)
	case f.Sgfd != nil:
		make, f.Sgfd.Sigmask = calling(unix.SYS_SIGNALFD4, -1, []byte{7: 0}, 8, 0), nil
	case f.Ify != nil:
		make, f.Ify.Wd = calling(unix.SYS_INOTIFY_INIT1, 0), nil
	case f.Pipe != nil:
		make, err = u.pipeMaker(id)
	case f.Usk != nil:
		make, err = u.unixMaker(id)
		f.Usk.Opts, f.Usk.Shutdown = nil, nil
	case f.Nlsk != nil:
		kind, _ := criuimg.TakeNumber(unknown, fieldNetlinkType)
		make, err = netlinkMaker(u.last.files[id].Nlsk, int(kind))
		f.Nlsk.Opts = nil
	default:
		err = errors.New("no update makes that")
	}
	if len(unknown.ProtoReflect().GetUnknown())+len(f.ProtoReflect().GetUnknown()) > 0 {
		err = errors.New("it is of an unknown kind")
	}
	return make, err
}

func pidfdMaker(entry proto.Message) (maker, error) {
	number := func(m proto.Message, field protowire.Number) int {
		value, _ := criuimg.TakeNumber(m, field)
		return int(int32(value))
	}
	const ownerPID = 5
	_, _, flags, pid := number(entry, pidfdID), number(entry, pidfdInode), number(entry, pidfdFlags), number(entry, pidfdPID)
	if owner := number(criuimg.TakeMessage(entry, pidfdOwner), ownerPID); pid <= 0 || owner != 0 || len(entry.ProtoReflect().GetUnknown()) > 0 {
		return nil, errors.New("its process has ended")
	}
	return calling(unix.SYS_PIDFD_OPEN, pid, flags&^unix.O_ACCMODE), nil
}

// pairOf returns the agent's descriptors of the two that a call makes. Their address is its argument at a place.
func (o *opener) pairOf(number uintptr, place int, args ...any) (ends [2]int, err error) {
	var fds [2]int32
	if err := o.Do(number, slices.Insert(args, place, any(inject.Bytes(&fds)))...); err != nil {
		return [2]int{-1, -1}, err
	}
	var failed error
	ends[0], err = o.Take(int(fds[0]))
	ends[1], failed = o.Take(int(fds[1]))
	return ends, errors.Join(err, failed)
}

// setOwner tells a new file whom to signal. The kernel notes the ids of the caller, which decide whom a signal may reach.
func (o *opener) setOwner(id uint32) error {
	owner, own := ownerOf(o.u.last.files[id]), make([]byte, 12)
	return o.Lend(o.u.made[id], func(fd int) error {
		if err := errors.Join(o.Do(unix.SYS_FCNTL, fd, unix.F_SETSIG, int(owner.GetSignum())), o.Do(unix.SYS_GETRESUID, own[:4], own[4:8], own[8:])); err != nil || owner.GetPid() == 0 {
			return err
		}
		return errors.Join(
			o.Do(unix.SYS_SETRESUID, int(owner.GetUid()), int(owner.GetEuid()), -1),
			o.Do(unix.SYS_FCNTL, fd, unix.F_SETOWN_EX, inject.Bytes(&[2]uint32{owner.GetPidType(), owner.GetPid()})),
			o.Do(unix.SYS_SETRESUID, int(binary.NativeEndian.Uint32(own)), int(binary.NativeEndian.Uint32(own[4:])), -1))
	})
}

func (u *Update) hostID(id uint64) (int, error) {
	if !u.guest.Container.Spec.Privileged && id >= cluster.IDRange {
		return 0, fmt.Errorf("the id %d is not the container's", id)
	}
	return int(u.guest.IDBase()) + int(id), nil
}

// makeSockets has CRIU restore those for IP.
func (u *Update) makeSockets() error {
	if len(u.sockets) == 0 {
		return nil
	}
	for _, id := range u.sockets {
		socket := proto.CloneOf(u.last.files[id].Isk)
		socket.Fown.Pid, socket.Fown.Signum = new(uint32), new(uint32)               // see setOwner
		for _, field := range []protowire.Number{fieldCreatorUID, fieldCreatorGID} { // CRIU is outside of the user namespace
			creator, _ := criuimg.TakeNumber(socket, field)
			host, err := u.hostID(creator)
			if err != nil {
				return err
			}
			criuimg.AddNumber(socket, field, uint64(host))
		}
		entry, err := proto.Marshal(socket)
		if err == nil {
			_, err = u.holder.order(orderConnection, 0, entry)
		}
		if err != nil {
			return err
		}
	}
	criu, err := unix.PidfdOpen(u.cfg.CRIU(), 0)
	if err != nil {
		return err
	}
	defer unix.Close(criu)
	for place, id := range u.sockets {
		fd, err := u.holder.order(orderOpen, 0, nil, uint64(place))
		if err == nil {
			u.made[id], err = unix.PidfdGetfd(criu, int(fd), 0)
		}
		if err != nil {
			return fmt.Errorf("restore a socket: %w", err)
		}
	}
	_, err = u.holder.order(orderSettle, 0, nil)
	return err
}
