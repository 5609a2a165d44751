package netstate

import (
	"fmt"
	"os"
	"runtime"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfUnreadPackets(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("a tun device needs root")
	}
	limittest.Try(t, "unread packets of a tun device", func(t *testing.T, n int64) error {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		runtime.LockOSThread() // never unlocked: the thread goes with the test
		must(unix.Unshare(unix.CLONE_NEWNET))
		_ = os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0) // of this namespace: IPv6 would send packets of its own
		tun := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: "tun0"}, Mode: netlink.TUNTAP_MODE_TUN, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true}
		must(netlink.LinkAdd(tun))
		defer tun.Fds[0].Close()
		must(netlink.LinkSetMTU(tun, 65535))
		must(netlink.LinkSetTxQLen(tun, 1000))
		must(netlink.LinkSetUp(tun))
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, 0)
		must(err)
		defer unix.Close(fd)
		must(unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, 1))
		data := make([]byte, 60000)
		for left := int(n); left > 0; left -= len(data) {
			must(unix.Sendto(fd, data[:min(left, len(data))], 0, &unix.SockaddrLinklayer{Ifindex: tun.Index}))
		}
		all, err := takePackets(int(tun.Fds[0].Fd()), false)
		must(err)
		for _, p := range all {
			n -= int64(len(p.Data))
		}
		if n != 0 {
			return fmt.Errorf("%d bytes are lost", n)
		}
		return nil
	})
}
