package carry

import (
	"cmp"
	"encoding/binary"
	"errors"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Socket is an open socket.
type Socket struct {
	File    // the first of Holders
	Holders []File
	Kind
	Inode    uint64
	UID, GID uint32 // of its creator, on the host
	Events   int16  // what poll reports when asked for POLLIN and POLLPRI
	// Borrowed is the value of the option that CRIU changes while it dumps: SO_REUSEADDR for TCP, else SO_PEEK_OFF, which is -1 if there is none.
	Borrowed int
}

// Kind is the arguments that a socket was created with.
type Kind struct{ Family, Type, Protocol int }

// IP tells whether it is an IPv4 or IPv6 socket.
func (k Kind) IP() bool { return k.Family == unix.AF_INET || k.Family == unix.AF_INET6 }

// TCP tells whether it is a TCP socket.
func (k Kind) TCP() bool {
	return k.IP() && k.Type == unix.SOCK_STREAM && k.Protocol == unix.IPPROTO_TCP
}

// Sockets is a snapshot of the open sockets. While the container runs, it lacks those that come and go.
func (g *Guest) Sockets() ([]*Socket, error) {
	type key struct{}
	return Snapshot(g, key{}, func() (all []*Socket, err error) {
		byLink := map[string]*Socket{}
		err = g.EachFile("socket:", func(f File) error {
			s := byLink[f.Link]
			if s == nil {
				if g.Running() {
					if time.Sleep(cmp.Or(g.settled, settled) - time.Since(f.Process.listed)); !f.Unchanged() {
						return nil
					}
				}
				s = &Socket{File: f}
				if err := f.With(s.read); err != nil {
					return err
				}
				byLink[f.Link], all = s, append(all, s)
			}
			s.Holders = append(s.Holders, f)
			return nil
		})
		return all, err
	})
}

func (s *Socket) read(fd int) error {
	var st unix.Stat_t
	var errs [4]error
	s.Family, errs[0] = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	s.Type, errs[1] = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
	s.Protocol, errs[2] = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL)
	errs[3] = unix.Fstat(fd, &st)
	s.Inode, s.UID, s.GID, s.Events = st.Ino, st.Uid, st.Gid, Poll(fd, 0)
	var err error
	if s.Borrowed, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, s.borrowedOption()); err != nil {
		s.Borrowed = -1
	}
	return errors.Join(errs[:]...)
}

func (k Kind) borrowedOption() int {
	if k.TCP() {
		return unix.SO_REUSEADDR
	}
	return unix.SO_PEEK_OFF
}

// putBack gives the option of Borrowed its value again. It needs nothing of the snapshot to be open.
func (s *Socket) putBack() error {
	pidfd, err := unix.PidfdOpen(s.Process.Host, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	return File{Process: &Process{PID: s.Process.PID, pidfd: pidfd}, FD: s.FD}.With(func(fd int) error {
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil || st.Ino != s.Inode { // the number was reused
			return err
		}
		return unix.SetsockoptInt(fd, unix.SOL_SOCKET, s.borrowedOption(), s.Borrowed)
	})
}

// EachSocket lends visit a duplicate of each socket that match selects, and skips those that are closed meanwhile.
func (g *Guest) EachSocket(match func(*Socket) bool, visit func(s *Socket, fd int) error) error {
	all, err := g.Sockets()
	for _, s := range all {
		if !match(s) {
			continue
		}
		if err := g.Err(); err != nil {
			return err
		}
		err := s.With(func(fd int) error {
			var st unix.Stat_t
			if err := unix.Fstat(fd, &st); err != nil || st.Ino != s.Inode { // the number was reused
				return err
			}
			return visit(s, fd)
		})
		if err != nil && !Gone(err) {
			return err
		}
	}
	return err
}

// Poll waits until a descriptor is readable, and returns its events.
func Poll(fd, milliseconds int) int16 {
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | unix.POLLPRI}}
	for {
		if _, err := unix.Poll(fds, milliseconds); err != unix.EINTR {
			return fds[0].Revents
		}
	}
}

// OpenSocketFile opens the file that a unix socket is bound to, with O_PATH.
func OpenSocketFile(fd int) (int, error) {
	return unix.IoctlRetInt(fd, unix.SIOCPROTOPRIVATE) // SIOCUNIXFILE
}

// UnixAddress is a sockaddr_un. [unix.SockaddrUnix] takes neither all paths nor all abstract names.
func UnixAddress(name string) []byte {
	return append(binary.NativeEndian.AppendUint16(nil, unix.AF_UNIX), name...)
}

// WithUnixAddress calls bind or connect.
func WithUnixAddress(call uintptr, fd int, name string) error {
	address := UnixAddress(name)
	if _, _, errno := unix.Syscall(call, uintptr(fd), uintptr(unsafe.Pointer(&address[0])), uintptr(len(address))); errno != 0 {
		return errno
	}
	return nil
}
