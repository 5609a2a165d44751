package launch

import (
	"errors"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// socketPair returns an end with deadlines for this process and a blocking one for another.
func socketPair(kind int) (ours, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	_ = unix.SetNonblock(fds[0], true) // cannot fail on a new socket
	return os.NewFile(uintptr(fds[0]), "socket"), os.NewFile(uintptr(fds[1]), "socket"), nil
}

// connect is socketPair with an end that can pass descriptors.
func connect(kind int) (ours *net.UnixConn, theirs *os.File, err error) {
	f, theirs, err := socketPair(kind)
	if err != nil {
		return nil, nil, err
	}
	if ours, err = asConn(f); err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return ours, theirs, nil
}

// asConn closes f.
func asConn(f *os.File) (*net.UnixConn, error) {
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	return c.(*net.UnixConn), nil
}

// errCutShort is about a message whose descriptors have not all arrived.
var errCutShort = errors.New("too many open files")

// receive reads a message that has at least one descriptor.
func receive(from *net.UnixConn) (text string, files []*os.File, err error) {
	data, control := make([]byte, 4096), make([]byte, unix.CmsgSpace(4*mostFiles))
	n, controlSize, flags, _, err := from.ReadMsgUnix(data, control)
	if err != nil {
		return "", nil, err
	}
	messages, _ := unix.ParseSocketControlMessage(control[:controlSize]) // the kernel has written them
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m)
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), "received"))
		}
	}
	switch {
	case flags&(unix.MSG_TRUNC|unix.MSG_CTRUNC) != 0:
		closeAll(files)
		return "", nil, errCutShort
	case len(files) == 0:
		return "", nil, io.EOF
	}
	return string(data[:n]), files, nil
}

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}
