package lazypages

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// word is what keeper and filler tell each other; some come with a descriptor. The keeper remembers what has become of each address space, so
// that the next filler hears the same as the first one and knows what it had seen.
type word struct {
	Op     op
	Memory int       // the address space: the process's id in the container, or below zero for one that was forked off meanwhile
	Parent int       `json:",omitempty"` // forked
	Event  uint8     `json:",omitempty"` // changed
	Args   [3]uint64 `json:",omitempty"`
}

type op string

const (
	opStore   op = "store"   // keeper: the page store's file comes with it
	opLate    op = "late"    // keeper: the file of pages that have not come yet comes with it
	opInherit op = "inherit" // keeper: the file of memory that processes begin with comes with it
	opPlan    op = "plan"    // keeper: the plan's file comes with it
	opReclaim op = "reclaim" // keeper: it is a low-memory restore; reclaimFile comes with it
	opAdd     op = "add"     // keeper: fill this one; its userfaultfd comes with it
	opLive    op = "live"    // keeper: what follows has not happened before
	opBegin   op = "begin"   // keeper: everything is restored, fill also what nobody waits for
	opChanged op = "changed" // filler: the process has changed its mappings
	opForked  op = "forked"  // filler: another one; its userfaultfd comes with it
	opFilled  op = "filled"  // filler: nothing is missing any more. The keeper answers when it has let go of it
)

// line is one end of a socket pair between the two.
type line struct{ f *os.File }

func newLine() (ours line, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return line{}, nil, fmt.Errorf("socketpair: %w", err)
	}
	return line{os.NewFile(uintptr(fds[0]), "line")}, os.NewFile(uintptr(fds[1]), "line"), nil
}

func (l line) send(w word, fd int) error {
	b, err := json.Marshal(w)
	if err != nil {
		return err
	}
	var oob []byte
	if fd >= 0 {
		oob = unix.UnixRights(fd)
	}
	for {
		err := unix.Sendmsg(int(l.f.Fd()), b, oob, nil, unix.MSG_NOSIGNAL)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// receive returns fd -1 if none came, and io.EOF when the other end is gone.
func (l line) receive() (w word, fd int, err error) {
	b, oob := make([]byte, 512), make([]byte, unix.CmsgSpace(4))
	n, fd, err := receiveFd(int(l.f.Fd()), b, oob)
	if err == nil && n == 0 {
		err = io.EOF
	}
	if err == nil {
		err = json.Unmarshal(b[:n], &w)
	}
	return w, fd, err
}

func receiveFd(sock int, b, oob []byte) (n, fd int, err error) {
	for {
		var oobn int
		n, oobn, _, _, err = unix.Recvmsg(sock, b, oob, unix.MSG_CMSG_CLOEXEC)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || oobn == 0 {
			return n, -1, err
		}
		msgs, err := unix.ParseSocketControlMessage(oob[:oobn])
		if err != nil || len(msgs) == 0 {
			return n, -1, err
		}
		fds, err := unix.ParseUnixRights(&msgs[0])
		if err != nil || len(fds) == 0 {
			return n, -1, err
		}
		return n, fds[0], nil
	}
}

// mark is a word of memory that both processes see. It is set while the filler has read an event that the keeper may not know of yet: if it
// dies then, nobody can tell any more what belongs into that memory.
type mark struct {
	f *os.File
	n *atomic.Uint32
}

func newMark() (mark, error) {
	fd, err := unix.MemfdCreate("vz-lazy-pages", unix.MFD_CLOEXEC)
	if err != nil {
		return mark{}, fmt.Errorf("memfd: %w", err)
	}
	f := os.NewFile(uintptr(fd), "mark")
	if err := f.Truncate(pageSize); err != nil {
		return mark{}, errors.Join(err, f.Close())
	}
	return openMark(f)
}

func openMark(f *os.File) (mark, error) {
	b, err := unix.Mmap(int(f.Fd()), 0, pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return mark{}, fmt.Errorf("map: %w", err)
	}
	return mark{f, (*atomic.Uint32)(unsafe.Pointer(&b[0]))}, nil
}
