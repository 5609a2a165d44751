package blocked

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// A call that has transferred something when it is interrupted returns that count, and the kernel does not restart it. A program without
// signal handlers does not expect that. So the thread continues in [finishCode].

// shape says how a call is given its data.
type shape uint8

const (
	flat    shape = iota // in an argument, if at all
	vector               // the second argument points to iovecs
	message              // it points to a msghdr
)

// plan says how to make a call for the rest of its data.
type plan struct {
	shape          shape
	step           uint8 // flat: the pointer advances by so many bytes for each unit that is done
	pointer, count uint8 // flat: which arguments these are
	flags          uint8 // flat: to be set in the sixth argument
}

// rest is how a call is completed.
type rest struct {
	plan
	goal   uint64 // the least that it returns if it is left alone; 0: any result is right
	peeks  bool   // it consumes nothing, and can start again
	inside bool   // it was made by finishCode
	code   uint64 // where that is; 0: there is no room
}

const (
	maxTransfer = 0x7ffff000 // MAX_RW_COUNT
	maxVector   = 1024       // UIO_MAXIOV
)

// restOf looks at a call that may be under way.
func restOf(tid int, p position) (r rest) {
	if runtime.GOARCH != "amd64" {
		return r
	}
	inside := p.ip%pageSize == finishStart+finishReturned
	if r = planOf(tid, p); r.goal == 0 && !inside {
		return r
	}
	mem, err := openMemory(tid)
	if err != nil {
		return rest{}
	}
	defer mem.Close()
	if inside && mem.hasFinishAt(p.ip-finishReturned) {
		return rest{goal: maxTransfer, inside: true, code: p.ip - finishReturned}
	}
	if r.goal = min(r.goal, r.size(mem, p), maxTransfer); r.goal <= 1 {
		return rest{}
	}
	if !r.peeks {
		r.code = mem.install(tid)
	}
	return r
}

// size is how much the call asks for.
func (r rest) size(mem memory, p position) (sum uint64) {
	at, n := p.args[1], p.args[2]
	switch r.shape {
	case flat:
		return p.args[r.count]
	case message:
		var h struct{ _, _, Vector, Length, Control uint64 }
		if !mem.read(at, &h) {
			return 0
		}
		if at, n = h.Vector, h.Length; p.nr == unix.SYS_RECVMSG && h.Control != 0 {
			return 0 // the size of that buffer is overwritten by now, and descriptors in the rest would be lost
		}
	}
	parts := make([][2]uint64, min(n, maxVector))
	if !mem.read(at, parts) {
		return 0
	}
	for _, part := range parts {
		sum += min(part[1], maxTransfer)
	}
	return sum
}

func planOf(tid int, p position) rest {
	const mmsghdr, randomAtOnce = 64, 256
	buffer, iovecs := plan{step: 1, pointer: 1, count: 2}, plan{shape: vector}
	fd := descriptor{tid, int(int32(p.args[0]))}
	switch p.nr {
	case unix.SYS_WRITE:
		return fd.sending(buffer, 0)
	case unix.SYS_WRITEV:
		return fd.sending(iovecs, 0)
	case unix.SYS_PWRITEV2:
		if p.args[5] == 0 {
			return fd.sending(iovecs, 0)
		}
	case unix.SYS_SENDTO:
		return fd.sending(buffer, p.args[3])
	case unix.SYS_SENDMSG:
		return fd.sending(plan{shape: message}, p.args[2])
	case unix.SYS_READ:
		return fd.receiving(buffer, 0)
	case unix.SYS_READV:
		return fd.receiving(iovecs, 0)
	case unix.SYS_RECVFROM:
		return fd.receiving(buffer, p.args[3])
	case unix.SYS_RECVMSG:
		return fd.receiving(plan{shape: message}, p.args[2])
	case unix.SYS_SENDMMSG, unix.SYS_RECVMMSG:
		waits := p.args[3]&(unix.MSG_DONTWAIT|unix.MSG_WAITFORONE|unix.MSG_ERRQUEUE) == 0 && (p.nr == unix.SYS_SENDMMSG || p.args[4] == 0)
		if f := fd.look(); waits && f.blocks && f.kind == unix.S_IFSOCK && !f.stream {
			return rest{plan: plan{step: mmsghdr, pointer: 1, count: 2}, goal: maxVector}
		}
	case unix.SYS_SENDFILE: // into a pipe it sends only what fits
		if kind, _ := fd.kind(); kind == unix.S_IFREG || kind != unix.S_IFIFO && fd.look().blocks {
			return rest{plan: plan{count: 3}, goal: maxTransfer}
		}
	case unix.SYS_SPLICE: // it sends what the pipe holds, and waits for no more
		out := descriptor{tid, int(int32(p.args[2]))}
		if kind, _ := out.kind(); kind != unix.S_IFIFO && out.look().blocks {
			return rest{plan: plan{count: 4, flags: unix.SPLICE_F_NONBLOCK}, goal: maxTransfer}
		}
	case unix.SYS_COPY_FILE_RANGE:
		return rest{plan: plan{count: 4}, goal: maxTransfer}
	case unix.SYS_GETRANDOM:
		if p.args[1] > randomAtOnce {
			return rest{plan: plan{step: 1, count: 1}, goal: maxTransfer}
		}
	}
	return rest{}
}

// descriptor is one of a thread's.
type descriptor struct{ tid, fd int }

func (d descriptor) sending(p plan, flags uint64) rest {
	if flags&(unix.MSG_DONTWAIT|unix.MSG_OOB) != 0 {
		return rest{}
	}
	if f := d.look(); !f.blocks || f.kind == unix.S_IFSOCK && !f.stream || f.kind == unix.S_IFCHR && !f.terminal {
		return rest{}
	}
	return rest{plan: p, goal: maxTransfer}
}

// endless are /dev/zero, /dev/random and /dev/urandom.
var endless = []uint64{unix.Mkdev(1, 5), unix.Mkdev(1, 8), unix.Mkdev(1, 9)}

func (d descriptor) receiving(p plan, flags uint64) rest {
	kind, device := d.kind()
	if kind == unix.S_IFCHR && slices.Contains(endless, device) {
		return rest{plan: p, goal: maxTransfer}
	}
	if kind == unix.S_IFIFO || flags&(unix.MSG_DONTWAIT|unix.MSG_OOB|unix.MSG_ERRQUEUE) != 0 {
		return rest{}
	}
	f := d.look()
	if f.stream && flags&unix.MSG_WAITALL != 0 {
		f.least = maxTransfer
	}
	if !f.blocks || f.least <= 1 {
		return rest{}
	}
	return rest{plan: p, goal: f.least, peeks: flags&unix.MSG_PEEK != 0}
}

func (d descriptor) kind() (kind uint16, device uint64) {
	var st unix.Statx_t
	_ = unix.Statx(unix.AT_FDCWD, fmt.Sprintf("/proc/%d/fd/%d", d.tid, d.fd), unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE, &st) // it may be closed
	return st.Mode & unix.S_IFMT, unix.Mkdev(st.Rdev_major, st.Rdev_minor)
}

// channel describes a pipe, socket or device.
type channel struct {
	kind                     uint16
	blocks, stream, terminal bool
	least                    uint64 // that a read waits for
}

// look returns zeros for any other file.
func (d descriptor) look() (c channel) {
	kind, device := d.kind()
	if kind != unix.S_IFIFO && kind != unix.S_IFSOCK && kind != unix.S_IFCHR {
		return c
	}
	d.with(func(fd int) { c = describe(fd, kind, device) })
	return c
}

// with lends use a duplicate, unless the descriptor was closed.
func (d descriptor) with(use func(fd int)) {
	pid, _ := strconv.Atoi(proc.Field(read(d.tid, "status"), "Tgid"))
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return
	}
	defer unix.Close(process)
	if fd, err := unix.PidfdGetfd(process, d.fd, 0); err == nil {
		defer unix.Close(fd)
		use(fd)
	}
}

func describe(fd int, kind uint16, device uint64) (c channel) {
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
	c.kind, c.blocks = kind, err == nil && flags&unix.O_NONBLOCK == 0
	const ttyMajor, ptsMajor, ptmxMinor = 5, 136, 2
	switch major := unix.Major(device); {
	case kind == unix.S_IFSOCK:
		typ, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
		if c.stream = typ == unix.SOCK_STREAM; c.stream {
			least, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT)
			c.least = uint64(least)
		}
	case kind == unix.S_IFCHR && (major == ttyMajor || major == ptsMajor):
		t, err := unix.IoctlGetTermios(fd, unix.TCGETS) // a master shows those of its slave
		if c.terminal = err == nil; c.terminal && device != unix.Mkdev(ttyMajor, ptmxMinor) && t.Lflag&unix.ICANON == 0 && t.Cc[unix.VTIME] == 0 {
			c.least = uint64(t.Cc[unix.VMIN])
		}
	}
	return c
}

// registers are those of a stopped thread, or in its image.
type registers struct {
	cs                      uint64
	origAx, ax, ip, cx, r11 *uint64
}

// finish has a call that was cut short go on in finishCode.
func (c call) finish(r registers) bool {
	switch {
	case c.rest.inside:
		*r.ip = c.rest.code + finishResume
	case c.rest.code != 0:
		p := c.rest.plan
		*r.r11 = c.nr | uint64(p.shape)<<16 | uint64(p.step)<<24 | uint64(p.pointer)<<32 | uint64(p.count)<<40 | uint64(p.flags)<<48
		*r.ax, *r.cx, *r.ip = *r.ax|c.rest.goal<<32, c.ip, c.rest.code
	default:
		return false
	}
	*r.origAx = ^uint64(0)
	return true
}

// cutShort tells whether registers are those of this call, which has done only a part.
func (c call) cutShort(r registers) bool {
	return r.cs == userCS && *r.origAx == c.reported && *r.ip == c.ip && *r.ax > 0 && *r.ax < c.rest.goal
}
