package network

import (
	"math"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestGateClosesAtItsDeadline(t *testing.T) {
	bridged(t)
	br, err := netlink.LinkByName("br0")
	must(t, err)
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	defer unix.Close(fd)
	var now unix.Timespec
	must(t, unix.ClockGettime(unix.CLOCK_BOOTTIME, &now))
	g, err := newGate()
	must(t, err)
	nat := []netip.Addr{netip.MustParseAddr("10.79.0.50"), netip.MustParseAddr("fd79::50")}
	claims := [][]byte{gratuitousARP(testMAC, nat[0]), unsolicitedNA(testMAC, nat[1], true),
		ipv4Frame(testMAC, "10.79.0.50", unix.IPPROTO_UDP), ipv6Frame("fe80::1", unix.IPPROTO_ICMPV6, 255, advert("fd79::50")...)}
	others := [][]byte{gratuitousARP(testMAC, nat[0].Next()), unsolicitedNA(testMAC, nat[1].Next(), true), ipv4Frame(testMAC, "10.79.0.1", unix.IPPROTO_UDP)}
	want := func(until time.Duration, pass bool, frames ...[][]byte) {
		t.Helper()
		must(t, g.openUntil(until))
		for _, f := range slices.Concat(frames...) {
			if err := unix.Sendto(fd, f, 0, &unix.SockaddrLinklayer{Ifindex: br.Attrs().Index}); (err == nil) != pass {
				t.Errorf("with the deadline %v, frame %x: %v", until, f, err)
			}
		}
	}
	past, future := time.Duration(now.Nano()), time.Duration(now.Nano())+time.Hour

	must(t, g.onLAN(br, 1, nat))
	want(future, true, claims, others)
	want(past, false, claims)
	want(past, true, others)
	must(t, removeLANGates(1, nil))
	want(past, true, claims)

	must(t, g.onBridge(br, nat))
	want(past, false, claims, others)
	want(math.MaxInt64, true, claims, others)
}
