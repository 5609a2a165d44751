//go:build failpoints

package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// sendsAs gives a guest's eth0 an address, and tells whether the client receives a datagram from it. A genuine one follows it.
func sendsAs(t *testing.T, g Guest, address string) (arrived bool) {
	t.Helper()
	var listener *net.UDPConn
	harness.Check(t, l.HostNet(lab.ClientHost).Do(func() (err error) { listener, err = net.ListenUDP("udp4", nil); return err }))
	defer listener.Close()
	to := &net.UDPAddr{IP: net.IPv4(10, 77, 0, 5), Port: listener.LocalAddr().(*net.UDPAddr).Port}
	ns, foreign := guestNet(t, g), netip.MustParseAddr(address)
	send := func(from netip.Addr) error {
		conn, err := net.DialUDP("udp4", &net.UDPAddr{IP: from.AsSlice()}, to)
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write([]byte(from.String()))
		return err
	}
	genuine := func() {
		harness.Check(t, ns.Do(func() error { return send(g.Addresses[0]) }))
		harness.Check(t, listener.SetReadDeadline(time.Now().Add(patience)))
		for buf, text := make([]byte, 100), ""; text != g.Addresses[0].String(); {
			n, from, err := listener.ReadFromUDP(buf)
			harness.Check(t, err)
			text = string(buf[:n])
			arrived = arrived || from.IP.String() == address
		}
	}
	genuine() // from now on the guest knows the client
	harness.Check(t, ns.Do(func() error {
		eth, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		a := &netlink.Addr{IPNet: &net.IPNet{IP: foreign.AsSlice(), Mask: net.CIDRMask(32, 32)}, Broadcast: net.IPv4zero}
		return errors.Join(netlink.AddrAdd(eth, a), send(foreign), netlink.AddrDel(eth, a))
	}))
	genuine()
	return arrived
}

func TestHostAddressesAreReserved(t *testing.T) {
	g := start(t, "claimant", "n1", "--ipadd 10.77.15.1/16")
	canUse := func(t *testing.T, g Guest, address string) { // the genuine datagram may overtake on another CPU
		t.Helper()
		eventually(t, g.Name+" can use "+address, func() bool { return sendsAs(t, g, address) })
	}
	canUse(t, g, "10.77.15.2")
	for _, address := range []string{"10.77.0.21", "10.77.0.22", "10.77.0.12"} {
		if sendsAs(t, g, address) {
			t.Errorf("the guest can use %s", address)
		}
	}
	if t.Failed() {
		return
	}
	for i, host := range []string{"n2", "m2"} {
		t.Run("an address that "+host+" gets later", func(t *testing.T) {
			address, mac := fmt.Sprint("10.77.15.", 10+i), fmt.Sprint("02:00:00:00:05:1", i)
			sh(t, host, fmt.Sprintf("ip link add later address %s type bridge; ip addr add %s/32 dev later", mac, address))
			defer sh(t, host, "ip link del later")
			eventually(t, "the guest cannot use it", func() bool { return !sendsAs(t, g, address) })
			refused(t, "set claimant --ipadd "+address, 4, host+" has this address")
			refused(t, "set claimant --netif eth1,mac="+mac, 4, host+" has this address")
		})
	}
	t.Run("the full filter", func(t *testing.T) {
		has(t, ctl(t, "network set default --anti-spoofing yes"), "3 of 3")
		late := start(t, "late", "n2", "--ipadd 10.77.15.3/16")
		c := connect(t, g)
		ctl(t, "migrate claimant --to n2")
		c.unbroken(t)
		if sendsAs(t, g, "10.77.15.2") || sendsAs(t, late, "10.77.15.2") {
			t.Error("a guest can use an address that it was not given")
		}
		ctl(t, "network set default --anti-spoofing no")
		if canUse(t, late, "10.77.15.2"); sendsAs(t, late, "10.77.0.21") {
			t.Error("without it, a guest can use a host's address")
		}
	})
	t.Run("a new agent protects a port that has no filter", func(t *testing.T) {
		sh(t, "n2", fmt.Sprintf("tc qdisc del dev vz%s clsact; rm /run/vzcluster/net/%[1]s.json", g.CTID))
		canUse(t, g, "10.77.0.12")
		harness.Check(t, l.Lab.Kill("n2", lab.RoleNode, syscall.SIGKILL))
		harness.Check(t, l.Lab.Start("n2"))
		harness.Check(t, l.Lab.WaitReady(timely(t)))
		eventually(t, "the guest cannot use a master's address", func() bool { return !sendsAs(t, g, "10.77.0.12") })
	})
}

func TestNetworkBridgesAreClosed(t *testing.T) {
	g := start(t, "outsider", "n1", "--ipadd 10.77.15.1/16")
	for name := range strings.FieldsSeq(sh(t, "n1", "ip -br link show type bridge | grep -o '^vzn[0-9]*'")) {
		refused(t, "set outsider --bridge "+name, 4, "--network")
		refused(t, "create side --ostemplate "+g.Spec.Template+" --bridge "+name, 4, "--network")
	}
}
