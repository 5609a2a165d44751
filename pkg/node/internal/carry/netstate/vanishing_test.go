package netstate

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// dumpAround lists objects of a frozen container, and calls change after the kernel has made the first datagram of each list.
func dumpAround(g *carry.Guest, k kind, family byte, change func() error) ([]nlmsg.Message, error) {
	defer func(size int) { nlmsg.ReadSize = size }(nlmsg.ReadSize)
	nlmsg.ReadSize, g.Still = nlmsg.SureSize, true
	c, err := g.Netlink(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	*c = *c.Through(func(fd int, request []byte) error {
		_, err := unix.Write(fd, request)
		return errors.Join(err, change())
	})
	return g.Dump(unix.NETLINK_ROUTE, k.add+2, append([]byte{family}, make([]byte, k.headerSize-1)...))
}

// When an address goes, the list of IPv6 routes starts again and skips as many as it has given. A large route ends a datagram early.
func TestVanishingAddressHidesNoRoute(t *testing.T) {
	for small, hops := range map[int]int{400: 2, 4: 115} {
		inUse(t, func(g *carry.Guest) error {
			l, err := netlink.LinkByName(device)
			if err != nil {
				return err
			}
			index := l.Attrs().Index
			address := &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP("2001:db8::1"), Mask: net.CIDRMask(64, 128)}, Flags: unix.IFA_F_NODAD}
			last := &netlink.Route{Dst: netlink.NewIPNet(net.ParseIP("fd99:ffff::"))}
			for i := range hops {
				last.MultiPath = append(last.MultiPath, &netlink.NexthopInfo{LinkIndex: index, Gw: net.ParseIP(fmt.Sprintf("fe80::%x", i+1))})
			}
			err = errors.Join(netlink.AddrAdd(l, address), netlink.RouteAdd(last))
			for i := 0; i < small && err == nil; i++ {
				err = netlink.RouteAdd(&netlink.Route{LinkIndex: index, Dst: netlink.NewIPNet(net.ParseIP(fmt.Sprintf("fd99:%x::", i)))})
			}
			if err != nil {
				return err
			}
			all, err := dumpAround(g, routes, unix.AF_UNSPEC, sync.OnceValue(func() error { return netlink.AddrDel(l, address) }))
			all = slices.DeleteFunc(all, func(m nlmsg.Message) bool { return !bytes.HasPrefix(m.Attrs.Get(unix.RTA_DST), []byte{0xfd, 0x99}) })
			if len(all) != small+1 {
				t.Errorf("%d of %d lasting routes", len(all), small+1)
			}
			return err
		})
	}
}

func TestOnlyLastingObjectsMustRest(t *testing.T) {
	const many = 90 // they fill a datagram
	learnNeighbour := func(index int, i byte) error {
		return netlink.NeighAdd(&netlink.Neigh{LinkIndex: index, IP: net.IP{10, 0, 1, i}, State: unix.NUD_STALE, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}})
	}
	addRoute := func(index int, i byte) error {
		return netlink.RouteAdd(&netlink.Route{LinkIndex: index, Dst: netlink.NewIPNet(net.IP{10, 0, 1, i})})
	}
	for name, c := range map[string]struct {
		kind
		add   func(index int, i byte) error
		rests bool
	}{
		"learned neighbours": {neighbours, learnNeighbour, true},
		"static routes":      {routes, addRoute, false},
	} {
		inUse(t, func(g *carry.Guest) error {
			l, err := netlink.LinkByName(device)
			if err != nil {
				return err
			}
			var added byte
			add := func() (err error) {
				for range 6 {
					added++
					err = errors.Join(err, c.add(l.Attrs().Index, added))
				}
				return err
			}
			err = netlink.AddrAdd(l, &netlink.Addr{IPNet: &net.IPNet{IP: net.IP{10, 0, 0, 1}, Mask: net.CIDRMask(16, 32)}})
			for added < many && err == nil {
				err = add()
			}
			if err != nil {
				return err
			}
			if all, err := dumpAround(g, c.kind, unix.AF_INET, add); c.rests && (err != nil || len(all) < many) || !c.rests && !errors.Is(err, nlmsg.ErrChanging) {
				t.Errorf("%s: %d objects, %v", name, len(all), err)
			}
			return nil
		})
	}
}

// A list of neighbours goes on at a position in a hash bucket, and is never marked as interrupted.
func TestVanishingNeighboursHideNoOthers(t *testing.T) {
	const lasting, vanishing = 300, 600
	for round := range 40 {
		inUse(t, func(g *carry.Guest) error {
			h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
			if err != nil {
				return err
			}
			defer h.Close()
			l, err := h.LinkByName(device)
			random := rand.New(rand.NewPCG(1, uint64(round)))
			var entered []*netlink.Neigh
			for _, i := range random.Perm(1 << 16)[:lasting+vanishing] {
				if err != nil {
					return err
				}
				n := &netlink.Neigh{LinkIndex: l.Attrs().Index, IP: net.IP{10, 0, byte(i >> 8), byte(i)}, State: unix.NUD_PERMANENT, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}}
				entered, err = append(entered, n), h.NeighAdd(n)
			}
			all, err := dumpAround(g, neighbours, unix.AF_INET, sync.OnceValue(func() (err error) {
				for _, n := range entered[lasting:] {
					err = errors.Join(err, h.NeighDel(n))
				}
				return err
			}))
			missing := slices.DeleteFunc(entered[:lasting], func(n *netlink.Neigh) bool {
				return slices.ContainsFunc(all, func(m nlmsg.Message) bool { return n.IP.Equal(net.IP(m.Attrs.Get(unix.NDA_DST))) })
			})
			if len(missing) > 0 {
				t.Errorf("the list lacks %v", missing)
			}
			return err
		})
	}
}
