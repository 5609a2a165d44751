package network

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/conntrack"
)

// heldDatagram makes a gateway with br_netfilter and a frozen container behind a forwarded port. It sends a datagram there, runs a script,
// and puts the frame back. It returns the source port that was sent, and the one that the container sees.
func heldDatagram(t *testing.T, subnet cluster.Subnet, nat netip.Addr, script string) (n cluster.NodeNetwork, sent, got int) {
	c, pid := bridged(t)
	guest, listen := subnet.Gateway.Next(), netip.AddrPortFrom(nat, 7000)
	n = cluster.NodeNetwork{NetworkDef: cluster.NetworkDef{ID: 2, NAT: true, Subnets: []cluster.Subnet{subnet}, NATAddresses: []netip.Addr{nat}},
		Routes: []cluster.ForwardRoute{{Protocol: "udp", Listen: listen, Target: netip.AddrPortFrom(guest, 7000)}}}
	c.Bridge = deviceName(bridgePrefix, n.ID)
	shell(t, fmt.Sprintf(`sysctl -w net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1; ip link set lo up; ip address add %[1]s dev lo
		ip link add %[2]s address 02:00:00:00:00:02 up type bridge; ip link set up0 master %[2]s; ip address add %[3]s/%[4]d dev %[2]s nodad
		ip neighbour add %[5]s lladdr %[6]s dev %[2]s`, nat, c.Bridge, subnet.Gateway, subnet.Prefix.Bits(), guest, c.MAC))
	must(t, Attach(t.Context(), c, pid))
	in := sniffer(t, pid)
	must(t, nft(natRules(n, map[netip.Addr]string{nat: "br0"}).script))
	h, err := NewHolder(c)
	must(t, err)
	defer h.Close()
	must(t, h.Redirect())
	must(t, ClosePort(c))
	client, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(nat, 0)))
	must(t, err)
	defer client.Close()
	payload := []byte("a datagram that is long enough not to be padded")
	await := func(what string, done func() bool) {
		for deadline := time.Now().Add(10 * time.Second); !done(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("no datagram " + what)
			}
		}
	}
	await("is held", func() bool {
		_, _ = client.WriteToUDPAddrPort(payload, listen) // the bridge may not have noticed its carrier yet
		return h.count() > 0
	})
	shell(t, script)
	must(t, OpenPort(c))
	_, _, err = h.PutBack()
	must(t, err)
	await("arrives", func() bool {
		const udpLen = 8
		frame := make([]byte, 2048)
		size, _, err := unix.Recvfrom(in, frame, unix.MSG_DONTWAIT)
		if err != nil || !bytes.HasSuffix(frame[:size], payload) {
			return false
		}
		got = int(binary.BigEndian.Uint16(frame[size-len(payload)-udpLen:]))
		return true
	})
	return n, client.LocalAddr().(*net.UDPAddr).Port, got
}

var natSubnets = map[netip.Addr]cluster.Subnet{
	netip.MustParseAddr("192.0.2.50"):   {Prefix: netip.MustParsePrefix("10.50.0.0/24"), Gateway: netip.MustParseAddr("10.50.0.1")},
	netip.MustParseAddr("2001:db8::50"): {Prefix: netip.MustParsePrefix("fd50::/64"), Gateway: netip.MustParseAddr("fd50::1")},
}

func TestHeldFramesAreTranslatedOnce(t *testing.T) {
	for nat, subnet := range natSubnets {
		t.Run(nat.String(), func(t *testing.T) {
			if _, sent, got := heldDatagram(t, subnet, nat, ":"); got != sent {
				t.Errorf("a datagram from port %d has come from %d", sent, got)
			}
		})
	}
}

func TestHandoverForgetsPortsThatWereRemapped(t *testing.T) {
	nat := netip.MustParseAddr("192.0.2.50")
	n, sent, got := heldDatagram(t, natSubnets[nat], nat, "nft flush chain inet "+natTable(2)+" raw") // as under an earlier agent
	if got == sent {
		t.Fatal("the port was not remapped")
	}
	must(t, takeConnections(n.NetworkDef, nil))
	must(t, conntrack.With(func(table conntrack.Table) error {
		left, err := table.List(func(f conntrack.Flow) bool { return f.SourceNAT })
		for _, e := range left {
			t.Errorf("%+v is left", e.Flow())
		}
		return err
	}))
}
