package netstate

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// tentativeLimit bounds the wait for duplicate address detection, which takes at most 2 s with the kernel's defaults.
const tentativeLimit = 5 * time.Second

// Arm lets duplicate address detection end if a process listens for its result. The kernel's timer runs on during the freeze, and CRIU
// fails on a message that it leaves. On the target the address is usable from the start, so no message would come.
func (*Routing) Arm(g *carry.Guest) error {
	for end := time.Now().Add(tentativeLimit); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if found, err := hasTentative(g); err != nil || !found {
			return err
		}
		if found, err := listensForIPv6(g); err != nil || !found {
			return err
		}
	}
	return nil
}

// hasTentative tells whether an address is being checked. On a device without a carrier it stays tentative.
func hasTentative(g *carry.Guest) (bool, error) {
	all, err := links(g)
	if err != nil {
		return false, err
	}
	dump, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETADDR, make([]byte, addresses.headerSize))
	return slices.ContainsFunc(dump, func(m nlmsg.Message) bool {
		running := func(l link) bool {
			return l.index == native.Uint32(m.Header[4:]) && l.Flags&unix.IFF_UP != 0 && (l.carrier || !l.Tunnel)
		}
		return m.Attrs.Uint32(unix.IFA_FLAGS)&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == unix.IFA_F_TENTATIVE && slices.ContainsFunc(all, running)
	}), err
}

// listensForIPv6 tells whether a socket has subscribed to IPv6 addresses or routes: a usable address gets a local route.
func listensForIPv6(g *carry.Guest) (found bool, err error) {
	routing := func(s *carry.Socket) bool { return s.Family == unix.AF_NETLINK && s.Protocol == unix.NETLINK_ROUTE }
	err = g.EachSocket(routing, func(_ *carry.Socket, fd int) error {
		name, err := unix.Getsockname(fd)
		if own, ok := name.(*unix.SockaddrNetlink); ok && own.Groups&(unix.RTMGRP_IPV6_IFADDR|unix.RTMGRP_IPV6_ROUTE) != 0 {
			found = true
		}
		return err
	})
	return found, err
}
