//go:build failpoints

package network

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

func TestDrivers(t *testing.T) {
	for _, driver := range Drivers {
		t.Run(driver, func(t *testing.T) {
			if driver == "vxlan" {
				undo, err := l.Separate(t.Context())
				defer func() { harness.Check(t, undo()) }()
				harness.Check(t, err)
			}
			sh(t, "lan", "ip link set lan0 type bridge fdb_flush") // a former container has had the same MAC address
			g := start(t, driver, "n1", "--network "+driver+" --ipadd auto")
			if len(g.Addresses) != 2 || !g.Addresses[0].Is4() || !g.Addresses[1].Is6() {
				t.Fatalf("addresses %v; want one of each family", g.Addresses)
			}
			c := connect(t, g)

			t.Run("an abort loses nothing", func(t *testing.T) {
				arm(t, "n2", failpoint.TargetRestore.After(), g, failpoint.Fail)
				if code := migrateUnderPings(t, g, "n1", "n2"); code == 0 {
					t.Fatal("the migration was not aborted")
				}
				runsOn(t, g, "n1")
				c.unbroken(t)
			})
			t.Run("a migration loses nothing", func(t *testing.T) {
				if code := migrateUnderPings(t, g, "n1", "n2"); code != 0 {
					t.Fatalf("migrate: exit %d", code)
				}
				runsOn(t, g, "n2")
				c.unbroken(t)
			})
			t.Run("an evacuation keeps the connections", func(t *testing.T) {
				defer ctl(t, "restore n2 --skip")
				ctl(t, "evacuate n2 --yes")
				runsOn(t, g, "n1")
				c.unbroken(t)
				has(t, sh(t, "n2", "ip -br link; ip route; ip -6 route; ip neigh show proxy"), "!vz"+g.CTID, "!"+g.Addresses[0].String()+" ", "!"+g.Addresses[1].String()+" ")
			})
			t.Run("it reaches a container on its own node and on another", func(t *testing.T) {
				for _, node := range []string{"n1", "n2"} {
					peer := start(t, driver+"-"+node, node, "--network "+driver+" --ipadd auto")
					for _, ip := range peer.Addresses {
						exchange(t, guestNet(t, g), guestNet(t, peer), ip, 1<<20)
					}
				}
			})
			switch driver {
			case "routed":
				has(t, sh(t, "n1", "ip route show proto 118; ip -6 route show proto 118"), g.Addresses[0].String(), g.Addresses[1].String())
				has(t, sh(t, "lan", "bridge fdb show"), "!"+g.Spec.Net.MAC)
			case "vxlan":
				has(t, inside(t, g, "cat /sys/class/net/eth0/mtu"), "1450")
			}
			t.Run("spoofed packets are dropped", func(t *testing.T) {
				if got := spoof(t, g); got != "" {
					t.Errorf("the client has received: %s", got)
				}
			})
		})
	}
}

// The control of the spoofing tests.
func TestSpoofingAllowed(t *testing.T) {
	ctl(t, "network create open --driver bridged --subnet 10.77.0.0/16 --subnet fd77::/64 --anti-spoofing no")
	t.Cleanup(func() { ctl(t, "network remove open") })
	has(t, spoof(t, start(t, "open", "n1", "--network open --ipadd 10.77.4.1 --ipadd fd77::4:1")), "address4", "address6", "mac4", "mac6")
}

// migrateUnderPings holds a migration while the guest is frozen, and pings each of its addresses. No ping may be answered before the
// migration goes on, and all must be afterwards. It returns the exit code of migrate.
func migrateUnderPings(t *testing.T, g Guest, from, to string) int {
	const count = 20
	frozen := arm(t, from, failpoint.SourceDump.Before(), g, failpoint.Hold)
	ctx, exit := timely(t), make(chan int, 1)
	go func() {
		r, _ := l.CLI(ctx, "migrate", g.CTID, "--to", to)
		exit <- r.Code
	}()
	harness.Check(t, frozen.Wait(ctx))
	has(t, sh(t, from, "ip neigh show proxy"), "!"+g.Addresses[0].String(), "!"+g.Addresses[1].String())
	var all []*pinger
	for _, ip := range g.Addresses {
		p := ping(t, ip, count)
		if err := p.await(1, 50*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s answers while it is fenced (%v)", ip, err)
		}
		all = append(all, p)
	}
	harness.Check(t, frozen.Release())
	code := <-exit
	for _, p := range all {
		if err := p.await(count, 30*time.Second); err != nil {
			t.Errorf("%s has answered %d of %d pings that were sent during the freeze: %v", p.to, len(p.answered), count, err)
		}
	}
	return code
}

type pinger struct {
	conn     net.PacketConn
	to       netip.Addr
	reply    byte // ICMP type
	answered map[byte]bool
}

// ping sends echo requests from the client.
func ping(t *testing.T, to netip.Addr, count int) *pinger {
	p := &pinger{to: to, answered: map[byte]bool{}}
	network, request := "ip4:1", byte(8)
	if to.Is6() {
		network, request, p.reply = "ip6:58", 128, 129
	}
	harness.Check(t, l.HostNet(lab.ClientHost).Do(func() (err error) { p.conn, err = net.ListenPacket(network, ""); return err }))
	t.Cleanup(func() { p.conn.Close() })
	for seq := range byte(count) {
		echo := []byte{request, 0, ^request, ^seq, 0, 0, 0, seq} // the kernel replaces IPv6's checksum
		_, err := p.conn.WriteTo(echo, &net.IPAddr{IP: to.AsSlice()})
		harness.Check(t, err)
	}
	return p
}

func (p *pinger) await(count int, limit time.Duration) error {
	err := p.conn.SetReadDeadline(time.Now().Add(limit))
	for buf := make([]byte, 1500); err == nil && len(p.answered) < count; {
		var from net.Addr
		if _, from, err = p.conn.ReadFrom(buf); err == nil && buf[0] == p.reply && from.String() == p.to.String() {
			p.answered[buf[7]] = true
		}
	}
	return err
}

// spoof has the guest send datagrams to the client from foreign addresses and from a foreign MAC address, and returns those that
// arrive before genuine ones do.
func spoof(t *testing.T, g Guest) (arrived string) {
	var listener *net.UDPConn
	harness.Check(t, l.HostNet(lab.ClientHost).Do(func() (err error) { listener, err = net.ListenUDP("udp", &net.UDPAddr{}); return err }))
	defer listener.Close()
	ns := guestNet(t, g)
	send := func(text string, from []netip.Addr) {
		for i, to := range []string{Client4, Client6} {
			harness.Check(t, ns.Do(func() error {
				dialer := net.Dialer{LocalAddr: &net.UDPAddr{IP: from[i].AsSlice()}, Control: func(_, _ string, c syscall.RawConn) error {
					return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_IP, syscall.IP_TRANSPARENT, 1) }) // any source
				}}
				_, port, _ := net.SplitHostPort(listener.LocalAddr().String())
				conn, err := dialer.Dial("udp", net.JoinHostPort(to, port))
				if err != nil {
					return err
				}
				defer conn.Close()
				_, err = conn.Write([]byte(text + "46"[i:i+1] + " "))
				return err
			}))
		}
	}
	genuine := func(word string) {
		eventually(t, "genuine datagrams arrive", func() bool {
			send(word, g.Addresses)
			harness.Check(t, listener.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
			for buf := make([]byte, 100); ; {
				n, err := listener.Read(buf)
				if err != nil {
					return strings.Contains(arrived, word+"4") && strings.Contains(arrived, word+"6")
				}
				arrived += string(buf[:n])
			}
		})
	}
	genuine("first")
	send("address", []netip.Addr{g.Addresses[0].Next().Next().Next().Next(), g.Addresses[1].Next().Next().Next().Next()})
	setMAC(t, ns, "02:00:00:00:00:66")
	send("mac", g.Addresses)
	setMAC(t, ns, g.Spec.Net.MAC)
	genuine("last")
	return strings.NewReplacer("first4 ", "", "first6 ", "", "last4 ", "", "last6 ", "").Replace(arrived)
}

// setMAC changes eth0's address and keeps its neighbours, so that it can send without asking for them.
func setMAC(t *testing.T, ns Namespace, text string) {
	harness.Check(t, ns.Do(func() error {
		mac, _ := net.ParseMAC(text)
		eth, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		known, err := netlink.NeighList(eth.Attrs().Index, netlink.FAMILY_ALL)
		err = errors.Join(err, netlink.LinkSetHardwareAddr(eth, mac))
		for _, n := range known {
			if n.State = netlink.NUD_PERMANENT; len(n.HardwareAddr) > 0 {
				err = errors.Join(err, netlink.NeighSet(&n))
			}
		}
		return err
	}))
}

// exchange sends so many bytes each way on a new connection, and returns the client's address as the server sees it and how long each way took.
func exchange(t *testing.T, from, to Namespace, ip netip.Addr, size int) (source string, took [2]time.Duration) {
	t.Helper()
	a, b, err := Pair(timely(t), from, to, ip)
	harness.Check(t, err)
	defer a.Close()
	defer b.Close()
	for i, ends := range [][2]net.Conn{{a, b}, {b, a}} {
		begin, data := time.Now(), make([]byte, size)
		go func() { _, _ = ends[0].Write(data) }() // the reader notices a failure
		harness.Check(t, ends[1].SetReadDeadline(begin.Add(patience)))
		_, err := io.CopyN(io.Discard, ends[1], int64(size))
		harness.Check(t, err)
		took[i] = time.Since(begin)
	}
	source, _, _ = net.SplitHostPort(b.RemoteAddr().String())
	return source, took
}
