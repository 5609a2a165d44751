package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// The layout of struct inet_diag_req_v2 and inet_diag_msg, which both contain a struct inet_diag_sockid.
const (
	diagRequestSize, diagRequestID = 56, 8
	diagMessageSize, diagMessageID = 72, 4
	diagIDSize, diagIDSource       = 48, 4
)

// abortConnections ends a container's TCP and UDP connections from addresses that it no longer has. They cannot work any more, and
// could not be restored after a migration. A kernel without CONFIG_INET_DIAG_DESTROY leaves them to time out.
func abortConnections(pid int, gone []netip.Addr) error {
	if len(gone) == 0 {
		return nil
	}
	ns, err := netns.GetFromPid(pid)
	if err != nil {
		return fmt.Errorf("network namespace of %d: %w", pid, err)
	}
	defer ns.Close()
	return within(ns, func() error {
		var errs []error
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			errs = append(errs, abortSockets(family, unix.IPPROTO_TCP, gone), abortSockets(family, unix.IPPROTO_UDP, gone))
		}
		return errors.Join(errs...)
	})
}

func abortSockets(family, protocol byte, gone []netip.Addr) error {
	query := make([]byte, diagRequestSize)
	query[0], query[1] = family, protocol
	binary.NativeEndian.PutUint32(query[4:], ^uint32(1<<unix.BPF_TCP_LISTEN|1<<unix.BPF_TCP_CLOSE))
	ask := func(typ, flags int) ([][]byte, error) {
		req := nl.NewNetlinkRequest(typ, flags)
		req.AddRawData(query)
		replies, err := req.Execute(unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) || errors.Is(err, unix.EOPNOTSUPP) { // it has ended, or the kernel cannot
			err = nil
		}
		return replies, err
	}
	rows, err := ask(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
	for _, row := range rows {
		if len(row) < diagMessageSize {
			continue
		}
		id := row[diagMessageID:][:diagIDSize]
		source := id[diagIDSource:][:16]
		if family == unix.AF_INET {
			source = source[:4]
		}
		if slices.Contains(gone, addrOf(source)) {
			copy(query[diagRequestID:], id)
			_, failure := ask(nl.SOCK_DESTROY, unix.NLM_F_ACK)
			err = errors.Join(err, failure)
		}
	}
	return err
}
