package twins

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"unsafe"

	sk_netlink "github.com/checkpoint-restore/go-criu/v7/crit/images/sk-netlink"
	sk_opts "github.com/checkpoint-restore/go-criu/v7/crit/images/sk-opts"
	sk_packet "github.com/checkpoint-restore/go-criu/v7/crit/images/sk-packet"
	sk_unix "github.com/checkpoint-restore/go-criu/v7/crit/images/sk-unix"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// New unix connections are nameless pairs, as CRIU makes them. The units give them their names and credentials.

const socketImage = "sk-queues.img"

// unixSocket finds one by its inode; id is 0 if there is none.
func (d *dump) unixSocket(inode uint32) (id uint32, e *sk_unix.UnixSkEntry) {
	if d.byInode == nil {
		d.byInode = map[uint32]uint32{}
		for id, f := range d.files {
			if f.Usk != nil {
				d.byInode[f.Usk.GetIno()] = id
			}
		}
	}
	id = d.byInode[inode]
	return id, d.files[id].GetUsk()
}

func socketName(e *sk_unix.UnixSkEntry) string {
	if name := string(e.GetName()); !strings.HasPrefix(name, "\x00") {
		return strings.TrimRight(name, "\x00")
	}
	return string(e.GetName())
}

// compareOptions clears both. The first is nil for a new socket.
func compareOptions(was, now **sk_opts.SkOptsEntry) (changes []fileChange, err error) {
	a, b := cmp.Or(*was, &sk_opts.SkOptsEntry{}), cmp.Or(*now, &sk_opts.SkOptsEntry{})
	if *was, *now = nil, nil; proto.Equal(a, b) {
		return nil, nil
	}
	set := func(differs bool, option int, value []byte) {
		if differs {
			changes = append(changes, func(fd int) error { return carry.SetOption(fd, unix.SOL_SOCKET, option, value) })
		}
	}
	number := func(option int, was, now uint32) { set(was != now, option, binary.NativeEndian.AppendUint32(nil, now)) }
	flag := func(option int, was, now bool) {
		number(option, map[bool]uint32{true: 1}[was], map[bool]uint32{true: 1}[now])
	}
	timeout := func(option int, was, now [2]uint64) {
		set(was != now, option, binary.NativeEndian.AppendUint64(binary.NativeEndian.AppendUint64(nil, now[0]), now[1]))
	}
	number(unix.SO_SNDBUFFORCE, a.GetSoSndbuf()/2, b.GetSoSndbuf()/2)
	number(unix.SO_RCVBUFFORCE, a.GetSoRcvbuf()/2, b.GetSoRcvbuf()/2)
	set(b.SoBufLock != nil, unix.SO_BUF_LOCK, binary.NativeEndian.AppendUint32(nil, b.GetSoBufLock()))
	timeout(unix.SO_SNDTIMEO, [2]uint64{a.GetSoSndTmoSec(), a.GetSoSndTmoUsec()}, [2]uint64{b.GetSoSndTmoSec(), b.GetSoSndTmoUsec()})
	timeout(unix.SO_RCVTIMEO, [2]uint64{a.GetSoRcvTmoSec(), a.GetSoRcvTmoUsec()}, [2]uint64{b.GetSoRcvTmoSec(), b.GetSoRcvTmoUsec()})
	number(unix.SO_RCVLOWAT, a.GetSoRcvlowat(), b.GetSoRcvlowat())
	number(unix.SO_PRIORITY, a.GetSoPriority(), b.GetSoPriority())
	flag(unix.SO_PASSCRED, a.GetSoPasscred(), b.GetSoPasscred())
	flag(unix.SO_PASSSEC, a.GetSoPasssec(), b.GetSoPasssec())
	flag(unix.SO_REUSEADDR, a.GetReuseaddr(), b.GetReuseaddr())
	flag(unix.SO_KEEPALIVE, a.GetSoKeepalive(), b.GetSoKeepalive())
	for _, o := range []*sk_opts.SkOptsEntry{a, b} {
		o.SoSndbuf, o.SoRcvbuf, o.SoBufLock, o.SoSndTmoSec, o.SoSndTmoUsec, o.SoRcvTmoSec, o.SoRcvTmoUsec = nil, nil, nil, nil, nil, nil, nil
		o.SoRcvlowat, o.SoPriority, o.SoPasscred, o.SoPasssec, o.Reuseaddr, o.SoKeepalive = nil, nil, nil, nil, nil, nil
		m := o.ProtoReflect()
		for f, v := range m.Range {
			if !f.IsList() && v.Equal(f.Default()) {
				m.Clear(f)
			}
		}
	}
	return changes, differ(a, b)
}

// compareUnix clears what can change. A stream loses its peer when the twins close that.
func compareUnix(was, now *sk_unix.UnixSkEntry) ([]fileChange, error) {
	changes, err := compareOptions(&was.Opts, &now.Opts)
	if how := now.GetShutdown(); how != was.GetShutdown() && was.GetShutdown()&^how == 0 {
		changes = append(changes, func(fd int) error { return unix.Shutdown(fd, int(how)-1) })
		was.Shutdown = now.Shutdown
	}
	for _, e := range []*sk_unix.UnixSkEntry{was, now} {
		if e.GetShutdown() == sk_opts.SkShutdown_NONE {
			e.Shutdown = nil
		}
		if e.GetState() != unix.BPF_TCP_LISTEN { // else it counts unread bytes
			e.Backlog = nil
		}
		if e.GetType() == unix.SOCK_DGRAM { // it changes when a client connects
			e.State = nil
		}
	}
	if now.GetPeer() == 0 && now.GetType() != unix.SOCK_DGRAM { // the image of a datagram socket does not tell whether it has noticed
		was.Peer = now.Peer
	}
	return changes, err
}

// mutual tells whether a socket is an end of a connection, and then the id of the other; 0 if that is closed.
func (d *dump) mutual(e *sk_unix.UnixSkEntry) (other uint32, connected bool) {
	other, peer := d.unixSocket(e.GetPeer())
	if e.GetType() == unix.SOCK_DGRAM {
		return other, peer != nil && peer.GetPeer() == e.GetIno() && len(e.Name)+len(peer.Name) == 0
	}
	return other, e.GetState() == unix.BPF_TCP_ESTABLISHED
}

func (u *Update) unixMaker(id uint32) (maker, error) {
	e := u.last.files[id].Usk
	other, connected := u.last.mutual(e)
	_, old := u.early.unixSocket(e.GetIno())
	_, oldPeer := u.pairs.early[other]
	switch name := socketName(e); {
	case old != nil && (old.GetPeer() != 0 || len(old.Name) > 0 || old.GetState() != unix.BPF_TCP_CLOSE):
		return nil, errors.New("it is an old one")
	case e.GetUflags() != 0 || e.GetPeer() != 0 && other == 0 || connected && oldPeer:
		return nil, errors.New("its peer is not known")
	case connected:
		return u.endMaker(id, other, func(o *opener) ([2]int, error) {
			return o.pairOf(unix.SYS_SOCKETPAIR, 3, unix.AF_UNIX, int(e.GetType()), 0)
		}), nil
	case name == "":
		return calling(unix.SYS_SOCKET, unix.AF_UNIX, int(e.GetType()), 0), nil
	}
	return u.boundMaker(e)
}

// boundMaker has a twin bind that sees the socket's path as CRIU would.
func (u *Update) boundMaker(e *sk_unix.UnixSkEntry) (maker, error) {
	name, binder := socketName(e), u.byPID[1]
	if name[0] != 0 {
		for _, f := range u.early.files {
			if socketName(f.Usk) == name {
				return nil, errors.New("it has the name of an old one, whose file may be mounted")
			}
		}
		_, err := u.rootFor(e.GetMntId(), name)
		i := slices.IndexFunc(u.changes, func(c *change) bool {
			return c.now.state() == alive && c.now.ids.GetMntNsId() == u.mounts.namespace[e.GetMntId()] && u.last.files[c.now.fs.GetRootId()].GetReg().GetName() == "/"
		})
		if err != nil || i < 0 || e.GetDeleted() || e.FilePerms == nil {
			return nil, errors.Join(errors.New("its path is relative, deleted or out of reach"), err)
		}
		binder = u.changes[i]
	}
	return func(o *opener) (int, error) {
		fd, err := o.make(unix.SYS_SOCKET, unix.AF_UNIX, int(e.GetType()), 0)
		task, failed := binder.twin.in(o.s)
		if err = errors.Join(err, failed); err != nil {
			return fd, err
		}
		if st, missing := task.Lstat(name); name[0] != 0 && missing == nil && st.Mode&unix.S_IFMT == unix.S_IFSOCK { // the copy has made it
			err = task.Do(unix.SYS_UNLINK, []byte(name+"\x00"))
		}
		err = errors.Join(err, task.Lend(fd, func(fd int) error {
			return task.Do(unix.SYS_BIND, fd, carry.UnixAddress(name), len(carry.UnixAddress(name)))
		}))
		if err == nil && name[0] != 0 {
			err = u.setPermissions(fd, e.FilePerms)
		}
		if err == nil && e.GetState() == unix.BPF_TCP_LISTEN {
			err = o.Lend(fd, func(fd int) error { return o.Do(unix.SYS_LISTEN, fd, int(e.GetBacklog())) })
		}
		return fd, err
	}, nil
}

func (u *Update) setPermissions(socket int, p *sk_unix.FilePermsEntry) error {
	file, err := carry.OpenSocketFile(socket)
	if err != nil {
		return err
	}
	defer unix.Close(file)
	uid, err := u.hostID(uint64(p.GetUid()))
	gid, failed := u.hostID(uint64(p.GetGid()))
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	return errors.Join(unix.Fchownat(file, "", uid, gid, unix.AT_EMPTY_PATH), unix.Chmod(carry.OwnPath(file), p.GetMode()&^unix.S_IFMT))
}

// unbind removes the files of the sockets that the twins close, where the copy does not. The units make those that have stayed.
func (u *Update) unbind() error {
	for id, file := range u.held.sockets {
		var fs unix.Statfs_t
		e := u.early.files[id].Usk
		if _, stays := u.pairs.last[id]; stays || e.GetType() != unix.SOCK_DGRAM && e.GetState() == unix.BPF_TCP_ESTABLISHED || e.GetDeleted() ||
			unix.Fstatfs(file, &fs) != nil || fs.Type != unix.TMPFS_MAGIC {
			continue
		}
		name, err := os.Readlink(carry.OwnPath(file))
		root, failed := u.rootFor(e.GetMntId(), name)
		if err = errors.Join(err, failed); err != nil {
			return fmt.Errorf("the socket %q: %w", name, err)
		}
		dir, err := carry.OpenInRoot(root, path.Dir(name), unix.O_PATH|unix.O_DIRECTORY)
		if err != nil {
			return err
		}
		if err = errors.Join(unix.Unlinkat(dir, path.Base(name), 0), unix.Close(dir)); err != nil {
			return fmt.Errorf("remove the socket %q: %w", name, err)
		}
	}
	return nil
}

// connect connects a datagram socket to another.
func connect(client, server int, e *sk_unix.UnixSkEntry) error {
	name := socketName(e)
	if name != "" && name[0] != 0 {
		file, err := carry.OpenSocketFile(server)
		if err != nil {
			return err
		}
		defer unix.Close(file)
		name = carry.OwnPath(file)
	}
	return os.NewSyscallError("connect", carry.WithUnixAddress(unix.SYS_CONNECT, client, name))
}

// planClients connects the new datagram sockets. It also makes sure that an old socket has lost its peer only because that was closed.
func (u *Update) planClients() error {
	for id, f := range u.last.files {
		if f.Usk == nil {
			continue
		}
		if was, paired := u.pairs.early[id]; paired {
			if _, peer := u.last.unixSocket(u.early.files[was].Usk.GetPeer()); peer != nil && f.Usk.GetPeer() == 0 {
				return errors.New("a unix socket has left its peer")
			}
			continue
		}
		server, connected := u.last.mutual(f.Usk)
		if _, made := u.made[id]; !made || connected || server == 0 {
			continue
		}
		if len(u.last.files[server].Usk.Name) == 0 {
			return errors.New("a new unix socket has a nameless peer")
		}
		if err := u.change(server, func(fd int) error { return connect(u.made[id], fd, u.last.files[server].Usk) }); err != nil {
			return err
		}
	}
	return nil
}

type packet = criuimg.Record[*sk_packet.SkPacketEntry]

// inFlight lists the files in the queues of the unix sockets.
func (d *dump) inFlight() (files []uint32, _ error) {
	packets, err := criuimg.Records(d.rest[socketImage], &sk_packet.SkPacketEntry{}, (*sk_packet.SkPacketEntry).GetLength)
	for _, p := range packets {
		for _, control := range p.Entry.Scm {
			files = append(files, control.Rights...)
		}
	}
	return files, err
}

// queues are those of the unix sockets in the early dump and in the last, by id.
type queues [2]map[uint32][]packet

func (u *Update) readQueues() (all queues, _ error) {
	for i, d := range []*dump{u.early, u.last} {
		packets, err := criuimg.Records(d.rest[socketImage], &sk_packet.SkPacketEntry{}, (*sk_packet.SkPacketEntry).GetLength)
		if err != nil {
			return all, fmt.Errorf("%s: %w", socketImage, err)
		}
		all[i] = map[uint32][]packet{}
		for _, p := range packets {
			all[i][p.Entry.GetIdFor()] = append(all[i][p.Entry.GetIdFor()], p)
			p.Entry.IdFor = nil
		}
	}
	return all, nil
}

// pairInFlight pairs the files in the queues that are the same in both dumps, and takes those queues out.
func (u *Update) pairInFlight(all queues) {
	same := func(a, b packet) bool {
		x, y := proto.CloneOf(a.Entry), proto.CloneOf(b.Entry)
		for i := range min(len(x.Scm), len(y.Scm)) {
			if !slices.EqualFunc(x.Scm[i].Rights, y.Scm[i].Rights, u.pair) {
				return false
			}
			x.Scm[i].Rights, y.Scm[i].Rights = nil, nil
		}
		return bytes.Equal(a.Data, b.Data) && proto.Equal(x, y)
	}
	for progress := true; progress; { // a socket in flight has a queue too
		progress = false
		for now, queue := range all[1] {
			if was, paired := u.pairs.early[now]; paired && slices.EqualFunc(all[0][was], queue, same) {
				delete(all[0], was)
				delete(all[1], now)
				progress = true
			}
		}
	}
}

// planQueues empties the other queues, and sends what is to be in them. One that is closed with unread data would reset its peer.
func (u *Update) planQueues(all queues) error {
	for was := range all[0] {
		if err := u.hold(was); err != nil {
			return fmt.Errorf("a unix socket: %w", err)
		}
		u.contents = append(u.contents, func() error { return drain(u.own[was], len(all[0][was])) })
	}
	for id, queue := range all[1] {
		if slices.ContainsFunc(queue, func(p packet) bool { return len(p.Entry.Scm)+len(p.Entry.ProtoReflect().GetUnknown()) > 0 }) {
			return errors.New("descriptors are in flight")
		}
		if err := u.planSender(id, queue); err != nil {
			return fmt.Errorf("the queue of a unix socket has changed: %w", err)
		}
	}
	return nil
}

func (u *Update) planSender(id uint32, queue []packet) error {
	e, in := u.last.files[id].GetUsk(), u.last
	was, paired := u.pairs.early[id]
	if paired {
		e, in = u.early.files[was].Usk, u.early
	}
	other, connected := in.mutual(e)
	switch {
	case e == nil, paired && e.GetShutdown()&sk_opts.SkShutdown_READ != 0, !connected && len(e.Name) == 0, connected && paired && other == 0:
		return errors.New("nothing can send to it")
	case connected && paired:
		u.contents = append(u.contents, func() error { return send(u.own[other], queue) })
		return u.hold(other)
	case connected:
		return u.change(id, func(int) error { return send(cmp.Or(u.others[id], u.made[other]), queue) })
	}
	return u.change(id, func(fd int) error {
		client, err := u.guest.Socket(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
		if err != nil {
			return err
		}
		defer unix.Close(client)
		return errors.Join(connect(client, fd, e), send(client, queue))
	})
}

// drain takes a number of messages, or all of a stream.
func drain(fd, messages int) error {
	buf := make([]byte, 64<<10)
	for n, err := 1, error(nil); n > 0 || messages > 0; messages-- {
		if n, _, err = unix.Recvfrom(fd, buf, unix.MSG_DONTWAIT); err == unix.EAGAIN {
			return nil
		} else if err != nil {
			return os.NewSyscallError("recvfrom", err)
		}
	}
	return nil
}

// send sends past the limit of the socket's buffer.
func send(fd int, queue []packet) error {
	size, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
	lock, old := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
	err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 1<<29))
	for _, p := range queue {
		if err == nil {
			var n int
			if n, err = unix.SendmsgN(fd, p.Data, nil, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL); err == nil && n < len(p.Data) {
				err = io.ErrShortWrite
			}
		}
	}
	if err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, size/2)); old == nil {
		err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, lock))
	}
	return err
}

func netlinkMaker(e *sk_netlink.NetlinkSkEntry, kind int) (maker, error) {
	const connected = 1
	groups := append(slices.Clone(e.Groups), 0)
	if e.GetState() == connected || slices.ContainsFunc(groups[1:], func(more uint32) bool { return more != 0 }) {
		return nil, errors.New("it is connected, or in many groups")
	}
	return func(o *opener) (int, error) {
		fd, err := o.Call(unix.SYS_SOCKET, unix.AF_NETLINK, cmp.Or(kind, unix.SOCK_RAW), int(e.GetProtocol()))
		if err != nil {
			return -1, err
		}
		if e.GetPortid() != 0 {
			at := unix.RawSockaddrNetlink{Family: unix.AF_NETLINK, Pid: e.GetPortid(), Groups: groups[0]}
			err = o.Do(unix.SYS_BIND, fd, unsafe.Slice((*byte)(unsafe.Pointer(&at)), unix.SizeofSockaddrNetlink), unix.SizeofSockaddrNetlink)
		}
		fd, failed := o.Take(fd)
		return fd, errors.Join(err, failed)
	}, nil
}
