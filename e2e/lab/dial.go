package lab

import (
	"context"
	"fmt"
	"net"
	"os/exec"

	"golang.org/x/sys/unix"
)

// DialFrom makes a TCP connection from a host to an address in the lab. It is the caller's, and goes with the host's network.
func (l *Lab) DialFrom(ctx context.Context, host, addr string) (conn net.Conn, err error) {
	err = l.inNet(host, func() error {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
		return err
	})
	return conn, err
}

// ListenOnLAN opens a TCP port that all hosts reach, at the address [Gateway].
func (l *Lab) ListenOnLAN() (ln net.Listener, err error) {
	err = l.inNet(lanHost, func() error {
		ln, err = net.Listen("tcp", fmt.Sprint(Gateway, ":0"))
		return err
	})
	return ln, err
}

// inNet runs f on a thread in a host's network namespace.
func (l *Lab) inNet(host string, f func() error) error {
	s, err := loadState(l.dir)
	if err != nil {
		return err
	}
	h, err := s.host(host)
	if err != nil {
		return err
	}
	pidfd, err := openPid(h.Pid, h.PidStart)
	if err != nil {
		return fmt.Errorf("host %s is off: %w", host, err)
	}
	defer pidfd.Close()
	return onThread(func() error {
		if err := enter(pidfd, unix.CLONE_NEWNET); err != nil {
			return err
		}
		return f()
	})
}

// OnLAN runs a program of the machine in the network namespace of the LAN's bridge, which has the address [Gateway].
func (l *Lab) OnLAN(ctx context.Context, argv ...string) (out []byte, err error) {
	err = l.inNet(lanHost, func() error {
		out, err = exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
		return err
	})
	return out, err
}
