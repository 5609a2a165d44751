//go:build failpoints

package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/workload"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var nat4, nat6 = netip.MustParseAddr("10.77.8.1"), netip.MustParseAddr("fd77::8:1")

// pipe is both ends of a connection.
type pipe struct {
	name string
	a, b net.Conn
}

// works sends each way, b first: a gateway that has lost the connection would learn it again from a.
func (p pipe) works() error {
	for _, way := range [][2]net.Conn{{p.b, p.a}, {p.a, p.b}} {
		_ = way[1].SetReadDeadline(time.Now().Add(patience / 6))
		_, err := way[0].Write([]byte("ping"))
		if err == nil {
			_, err = io.ReadFull(way[1], make([]byte, 4))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// open connects from one namespace to an address that leads to a listener in another. port 0: to the listener's own.
func open(t *testing.T, from, to Namespace, ip netip.Addr, port, listenOn uint16) pipe {
	t.Helper()
	var listener net.Listener
	harness.Check(t, to.Do(func() (err error) {
		var cfg net.ListenConfig
		cfg.SetMultipathTCP(false)
		cfg.KeepAlive = -1
		listener, err = cfg.Listen(t.Context(), "tcp", fmt.Sprint(":", listenOn))
		return err
	}))
	defer listener.Close()
	if port == 0 {
		port = uint16(listener.Addr().(*net.TCPAddr).Port)
	}
	p := pipe{name: netip.AddrPortFrom(ip, port).String()}
	harness.Check(t, from.Do(func() (err error) {
		p.a, err = (&net.Dialer{KeepAlive: -1, Timeout: patience / 6}).DialContext(t.Context(), "tcp", p.name)
		return err
	}))
	var err error
	p.b, err = listener.Accept()
	harness.Check(t, err)
	t.Cleanup(func() { _ = errors.Join(p.a.Close(), p.b.Close()) })
	return p
}

func (p pipe) source() netip.Addr { return p.b.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap() }

// stream sends through a pipe without a pause. The returned function ends that, and checks that all has arrived.
func stream(t *testing.T, p pipe) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	sent, received := make(chan int64, 1), make(chan int64, 1)
	go func() {
		var n int64
		for block := make([]byte, 64<<10); harness.Pause(ctx, 5*time.Millisecond) == nil; n += int64(len(block)) {
			if _, err := p.b.Write(block); err != nil {
				n = -1
				break
			}
		}
		sent <- n
		_ = p.b.(*net.TCPConn).CloseWrite()
	}()
	go func() {
		_ = p.a.SetReadDeadline(time.Now().Add(patience))
		n, _ := io.Copy(io.Discard, p.a)
		received <- n
	}()
	return func() {
		t.Helper()
		cancel()
		if out, in := <-sent, <-received; out != in || out == 0 {
			t.Errorf("%s: %d bytes were sent, and %d have arrived", p.name, out, in)
		}
	}
}

// datagrams opens a UDP flow through a forwarded port.
func datagrams(t *testing.T, from, to Namespace, ip netip.Addr, port, listenOn int) pipe {
	t.Helper()
	p := pipe{name: fmt.Sprint("udp ", ip, " ", port)}
	var server *net.UDPConn
	harness.Check(t, to.Do(func() (err error) { server, err = net.ListenUDP("udp", &net.UDPAddr{Port: listenOn}); return err }))
	harness.Check(t, from.Do(func() (err error) {
		p.a, err = net.DialUDP("udp", nil, &net.UDPAddr{IP: ip.AsSlice(), Port: port})
		return err
	}))
	_, err := p.a.Write([]byte("hello"))
	harness.Check(t, errors.Join(err, server.SetReadDeadline(time.Now().Add(patience/6))))
	_, peer, err := server.ReadFromUDP(make([]byte, 8))
	harness.Check(t, errors.Join(err, server.Close()))
	harness.Check(t, to.Do(func() (err error) { p.b, err = net.DialUDP("udp", &net.UDPAddr{Port: listenOn}, peer); return err }))
	t.Cleanup(func() { _ = errors.Join(p.a.Close(), p.b.Close()) })
	return p
}

func edge(t *testing.T) (n cluster.NetworkStatus) {
	t.Helper()
	harness.Check(t, l.JSON(timely(t), &n, "network", "show", "edge"))
	return n
}

func TestGateway(t *testing.T) {
	const create = "network create edge --driver vxlan --subnet 10.51.0.0/24 --subnet fd51::/64 --nat --gateway-node n1"
	for nat, text := range map[string]string{"10.77.0.22": "node n2 has this address", Client4: "is in use", Client6: "is in use",
		"10.77.0.1": "gateway of network bridged", "192.0.2.9": "no Ethernet device", "10.77.255.255": "not a host address", "10.50.0.9": "overlay vxlan"} {
		refused(t, create+" --nat-address "+nat, 4, text)
	}
	ctl(t, create)
	t.Cleanup(func() { ctl(t, "network remove edge") })
	g, peer := start(t, "inner", "n2", "--network edge --ipadd auto"), start(t, "neighbour", "n2", "--network edge --ipadd auto")
	guest, client := guestNet(t, g), l.HostNet(lab.ClientHost)
	client4, client6 := netip.MustParseAddr(Client4), netip.MustParseAddr(Client6)

	t.Run("without a NAT address the plan says what breaks", func(t *testing.T) {
		open(t, guest, client, client4, 0, 0)
		open(t, guest, client, client6, 0, 0)
		r, err := l.CLI(timely(t), "evacuate", "n1", "--dry-run")
		harness.Check(t, err)
		has(t, r.Stdout+r.Stderr, "gateway of network edge: moves from n1 to n2", "2 connections through its NAT break")
		refused(t, "network forward add edge 80 inner", 4, "no NAT address")
		refused(t, "node remove n1", 4, "gateway of network edge")
	})

	ctl(t, "network set edge --nat-address "+nat4.String()+","+nat6.String())
	ctl(t, "network forward add edge 80 inner:"+workload.Port)
	ctl(t, "network forward add edge 2222 inner:22")
	ctl(t, "network forward add edge 2222 inner:53 --protocol udp")
	refused(t, "network forward add edge 80 neighbour", 4, "already")
	refused(t, "network set edge --nat-address none", 4, "is forwarded")
	refused(t, "create x"+small+" --ipadd "+nat4.String()+"/16", 4, "NAT of network edge")
	has(t, ctl(t, "network forward list"), "10.77.8.1:80", "[fd77::8:1]:2222", g.Addresses[0].String()+":22")
	has(t, sh(t, "n1", "ip -br addr"), "!"+nat4.String(), "!"+nat6.String())

	var idle []pipe
	for _, ip := range []netip.Addr{client4, client6} {
		if idle = append(idle, open(t, guest, client, ip, 0, 0)); idle[len(idle)-1].source() != edge(t).NATAddress(ip) {
			t.Errorf("the client sees %s", idle[len(idle)-1].source())
		}
	}
	for _, nat := range []netip.Addr{nat4, nat6} {
		for _, from := range []Namespace{client, l.HostNet("n1"), l.HostNet("n2"), guestNet(t, peer), guest} {
			idle = append(idle, open(t, from, guest, nat, 2222, 22))
		}
	}
	idle = append(idle, datagrams(t, client, guest, nat4, 2222, 53))
	allWork := func(t *testing.T) {
		t.Helper()
		for i, p := range idle {
			if err := p.works(); err != nil {
				t.Fatalf("connection %d from %s: %v", i, p.a.LocalAddr(), err)
			}
		}
	}
	allWork(t)

	t.Run("an evacuation hands it over with its connections", func(t *testing.T) {
		down, up := stream(t, open(t, guest, client, client4, 0, 0)), stream(t, open(t, client, guest, nat6, 2222, 22))
		out := ctl(t, "evacuate n1 --yes")
		defer ctl(t, "restore n1 --skip")
		has(t, out, "gateway of network edge: moved from n1 to n2", "0 broken", "safe to power off")
		has(t, sh(t, "n1", "nft list tables; ip -br addr; ip neigh show proxy; ip route; tc filter show dev vzbr0 egress"), "!vzcluster-net", "!10.51.0.1/", "!"+nat4.String(), "!bpf")
		allWork(t)
		down()
		up()
		refused(t, "network set edge --gateway-node n1", 4, "in maintenance")
	})
	t.Run("so does network set", func(t *testing.T) {
		for _, node := range []string{"n3", "n1"} {
			ctl(t, "network set edge --gateway-node "+node)
			has(t, sh(t, node, "ip neigh show proxy"), nat4.String(), nat6.String())
			allWork(t)
		}
	})
	t.Run("a flushed ruleset is repaired", func(t *testing.T) {
		before := sh(t, "n1", "nft list ruleset; nft flush ruleset; "+lab.RouterFirewall)
		eventually(t, "the rules are back", func() bool { return len(sh(t, "n1", "nft list ruleset")) == len(before) })
		allWork(t)
	})
	if t.Failed() { // the gateway may be anywhere
		return
	}
	t.Run("a restart of its agent is not noticed", func(t *testing.T) {
		harness.Check(t, l.Lab.Kill("n1", lab.RoleNode, syscall.SIGTERM))
		eventually(t, "the gateway is pinned", func() bool { return edge(t).Role.Pinned == "its agent was stopped" })
		allWork(t)
		eventually(t, "the agent has ended", func() bool { return l.Lab.Kill("n1", lab.RoleNode, 0) != nil })
		harness.Check(t, l.Lab.Start("n1"))
		eventually(t, "the gateway has witnesses again", func() bool { r := edge(t).Role; return len(r.Witnesses) == 2 && len(r.Former) == 0 })
		allWork(t)
	})
	for _, p := range idle {
		harness.Check(t, errors.Join(p.a.Close(), p.b.Close()))
	}

	ask := func(t *testing.T) clients {
		c := workload.RunShared(t.Context(), func(ctx context.Context) (net.Conn, error) {
			return l.Lab.DialFrom(ctx, lab.ClientHost, netip.AddrPortFrom(nat4, 80).String())
		})
		harness.Check(t, c.Answer(timely(t)))
		return clients{c}
	}
	t.Run("a gateway whose agent is killed falls silent and is replaced", func(t *testing.T) {
		harness.Check(t, l.Lab.Kill("n1", lab.RoleNode, syscall.SIGKILL))
		defer func() {
			harness.Check(t, errors.Join(l.Lab.Start("n1"), l.Lab.WaitReady(timely(t))))
			eventually(t, "n1 has resigned", func() bool { return !strings.Contains(sh(t, "n1", "ip -br addr; ip neigh show proxy"), nat4.String()) })
		}()
		killed := time.Now()
		harness.Check(t, harness.Poll(t.Context(), "another gateway", 30*time.Second, func() error {
			if n := edge(t); n.GatewayNode == "n1" || n.GatewayProblem != "" {
				return errors.New(n.GatewayProblem)
			}
			return nil
		}))
		t.Logf("replaced after %v", time.Since(killed).Round(100*time.Millisecond))
		ask(t).unbroken(t)
		harness.Check(t, open(t, guest, client, client6, 0, 0).works())

		// n1 still has the addresses. Whoever asks it alone gets no answer.
		has(t, sh(t, "n1", "ip -br addr; ip neigh show proxy"), "10.51.0.1/", nat4.String())
		undo := fmt.Sprintf("ip neigh add proxy %s dev vzbr0; ip neigh add proxy %s dev vzbr0", nat4, nat6)
		sh(t, "n2", strings.ReplaceAll(undo, " add ", " del "))
		defer sh(t, "n2", strings.ReplaceAll(undo, " add ", " replace "))
		old := strings.TrimSpace(sh(t, "n1", "cat /sys/class/net/vzbr0/address"))
		for _, nat := range []netip.Addr{nat4, nat6} {
			has(t, sh(t, lab.ClientHost, fmt.Sprintf("ip neigh flush to %s; bash -c 'echo >/dev/udp/%[1]s/9'; sleep 0.2; ip neigh show to %[1]s", nat)), "!"+old)
		}
	})
	t.Run("a forward follows its container", func(t *testing.T) {
		c := ask(t)
		ctl(t, "migrate inner --to n1")
		c.unbroken(t)
		ctl(t, "set inner --ipdel "+g.Addresses[0].String()+" --ipadd 10.51.0.99")
		eventually(t, "the rule has the new address", func() bool { return strings.Contains(sh(t, "n2", "nft list ruleset"), "10.51.0.99") })
		ask(t).unbroken(t)
		ctl(t, "network forward remove edge 80")
		has(t, sh(t, "n2", "nft list ruleset"), "!dport 80 ", "dport 2222")
		refused(t, "network forward remove edge 80", 3, "does not forward")
	})
}
