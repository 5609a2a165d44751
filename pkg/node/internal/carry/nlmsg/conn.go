package nlmsg

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Message is a netlink message: the fixed header of its family, then attributes.
type Message struct {
	Type, Flags uint16
	Header      []byte
	Attrs       Attrs
}

// Conn is a netlink socket. The kernel answers within the system calls, so nothing here blocks.
type Conn struct {
	fd       int
	buf      []byte
	write    func(fd int, data []byte) error
	stuck    *bool // in a dump that cannot go on
	protocol int
}

// ReadSize is the largest datagram of a new connection. The kernel makes those of a dump that large only while it has contiguous memory to spare,
// and else of [SureSize]. A dump ends at an object that does not fit, with EMSGSIZE or silently. Tests set the lower size.
var ReadSize = 32 << 10

// SureSize is what a page holds beside the kernel's own data.
const SureSize = 3776

// MostTries bounds how often a list is read while its objects change.
const MostTries = 20

var (
	errTooLarge = fmt.Errorf("a device, route or other network object is too large to be read: %w", unix.EMSGSIZE)
	// ErrChanging is the error after [MostTries].
	ErrChanging = errors.New("network devices, addresses, routes or neighbours keep changing while they are read; try again")
)

// Open connects to a protocol in the calling thread's network namespace.
func Open(protocol int) (*Conn, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, os.NewSyscallError("netlink socket", err)
	}
	const largestBatch = 256 << 20
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, largestBatch) // else Do reports EMSGSIZE
	_ = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1)
	return &Conn{fd, make([]byte, ReadSize), write, new(bool), protocol}, nil
}

func write(fd int, data []byte) error {
	_, err := unix.Write(fd, data)
	return err
}

// Through returns the same connection, whose requests another function writes.
func (c *Conn) Through(write func(fd int, data []byte) error) *Conn {
	return &Conn{c.fd, c.buf, write, c.stuck, c.protocol}
}

// Close closes the socket.
func (c *Conn) Close() { unix.Close(c.fd) }

// Unsupported tells whether an error means that the kernel lacks a protocol or a request.
func Unsupported(err error) bool {
	return errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EAFNOSUPPORT)
}

// Do sends requests in one datagram and returns the first error.
func (c *Conn) Do(requests ...Message) error {
	return c.exchange(requests, 0, func(Message) error { return nil })
}

// Dump lists objects whose messages have a fixed header of headerSize bytes.
func (c *Conn) Dump(request Message, headerSize int) (all []Message, err error) {
	request.Flags |= unix.NLM_F_DUMP
	return c.Ask(request, headerSize)
}

// Ask returns the answers to any request.
func (c *Conn) Ask(request Message, headerSize int) (all []Message, err error) {
	for range MostTries {
		all = nil
		if err = c.exchange([]Message{request}, headerSize, func(m Message) error { all = append(all, m); return nil }); err != ErrChanging {
			break
		}
	}
	return all, err
}

// Visit is Dump for one object at a time, and may miss some while others change. After an error of visit the connection can only be closed.
func (c *Conn) Visit(request Message, headerSize int, visit func(Message) error) error {
	request.Flags |= unix.NLM_F_DUMP
	if err := c.exchange([]Message{request}, headerSize, visit); err != ErrChanging {
		return err
	}
	return nil
}

func (c *Conn) exchange(requests []Message, headerSize int, visit func(Message) error) (failed error) {
	if *c.stuck {
		return errTooLarge
	}
	var out []byte
	for _, m := range requests {
		out = native.AppendUint32(out, uint32(unix.NLMSG_HDRLEN+len(m.Header)+len(m.Attrs)))
		out = native.AppendUint16(native.AppendUint16(out, m.Type), m.Flags|unix.NLM_F_REQUEST)
		out = append(append(native.AppendUint64(out, 0), m.Header...), m.Attrs...)
		out = append(out, make([]byte, align(len(out))-len(out))...)
	}
	// Only a strict request for routes leaves out the learned path MTUs. The kernel lists those again for each route with their gateway, and
	// skips routes if a datagram ends among them.
	if c.protocol == unix.NETLINK_ROUTE && len(requests) == 1 && requests[0].Type == unix.RTM_GETROUTE {
		if err := unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1); err != nil {
			return os.NewSyscallError("netlink setsockopt", err)
		}
		defer unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 0)
	}
	if err := c.write(c.fd, out); err != nil {
		return os.NewSyscallError("netlink write", err)
	}
	for {
		n, from, err := unix.Recvfrom(c.fd, c.buf, unix.MSG_TRUNC)
		if err == unix.EAGAIN {
			return failed
		}
		if err != nil {
			return os.NewSyscallError("netlink read", err)
		}
		if sender, ok := from.(*unix.SockaddrNetlink); !ok || sender.Pid != 0 {
			continue // from a process in the container
		}
		if *c.stuck = n == 0 || n > len(c.buf); *c.stuck { // for a route that does not fit, empty datagrams come for ever
			return errTooLarge
		}
		all, err := syscall.ParseNetlinkMessage(bytes.Clone(c.buf[:align(n)]))
		if err != nil {
			return err
		}
		for _, m := range all {
			if c.protocol != unix.NETLINK_NETFILTER && m.Header.Flags&unix.NLM_F_DUMP_INTR != 0 && failed == nil { // netfilter says so after any transaction
				failed = ErrChanging
			}
			switch typ := m.Header.Type; {
			case typ == unix.NLMSG_ERROR || typ == unix.NLMSG_DONE:
				if len(m.Data) >= 4 && (failed == nil || failed == ErrChanging) && int32(native.Uint32(m.Data)) < 0 {
					failed = unix.Errno(-int32(native.Uint32(m.Data)))
				}
			case len(m.Data) >= headerSize:
				if err := visit(Message{Type: typ, Header: m.Data[:headerSize], Attrs: m.Data[headerSize:]}); err != nil {
					return err
				}
			}
		}
	}
}
