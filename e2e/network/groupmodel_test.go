//go:build failpoints

package network

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const fencePort, fenceRule = 9999, "in tcp 9999"

// end is an address in its namespace.
type end struct {
	ns Namespace
	ip netip.Addr
}

func (e end) at(port uint16) string { return netip.AddrPortFrom(e.ip, port).String() }

func endOf(t *testing.T, g Guest, v6 bool) end {
	return end{guestNet(t, g), g.Addresses[slices.IndexFunc(g.Addresses, func(ip netip.Addr) bool { return ip.Is6() == v6 })]}
}

// probe is the beginning of a connection between the container under test and a peer, and its answer.
type probe struct {
	subject, peer end
	out           bool
	protocol      string
	port, source  uint16
	size          int  // of UDP and ICMP; a large one is fragmented
	closed        bool // nothing listens for UDP, so the answer is an ICMP error
}

// lastSource makes each probe a flow of its own.
var lastSource uint16 = 10000

// expect sends it. What is to be dropped must not have arrived when a later connection has gone the same way and back.
func (p probe) expect(ctx context.Context, passes bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if p.source == 0 {
		lastSource++
		p.source = lastSource
	}
	from, to := p.peer, p.subject
	if p.out {
		from, to = to, from
	}
	var open []interface{ Close() error }
	defer func() {
		for _, c := range open {
			c.Close()
		}
	}()
	listen := func(e end, network, address string) (c net.PacketConn, err error) {
		if err = e.ns.Do(func() (err error) { c, err = net.ListenPacket(network, address); return err }); err == nil {
			open = append(open, c)
		}
		return c, err
	}
	var arrived, answered func(time.Time) error
	var err error
	switch data := make([]byte, max(p.size, 8)); p.protocol {
	case "tcp":
		var server net.Listener
		var cfg net.ListenConfig
		cfg.SetMultipathTCP(false)
		if err := to.ns.Do(func() (err error) { server, err = cfg.Listen(ctx, "tcp", to.at(p.port)); return err }); err != nil {
			return err
		}
		open = append(open, server)
		var client *os.File
		client, err = beginConnection(from, to, p.port)
		open = append(open, client)
		arrived = func(until time.Time) error {
			_ = server.(*net.TCPListener).SetDeadline(until)
			c, err := server.Accept()
			if err == nil {
				c.(*net.TCPConn).SetLinger(0)
				c.Close()
			}
			return err
		}
	case "udp":
		var client net.Conn
		d := net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(netip.AddrPortFrom(from.ip, p.source))}
		if err := from.ns.Do(func() (err error) { client, err = d.Dial("udp", to.at(p.port)); return err }); err != nil {
			return err
		}
		open = append(open, client)
		answered = func(until time.Time) error {
			_ = client.SetDeadline(until)
			if _, err := client.Read(data); !p.closed || !errors.Is(err, syscall.ECONNREFUSED) {
				return err
			}
			return nil
		}
		if p.closed {
			arrived, answered = answered, nil
		} else {
			server, err := listen(to, "udp", to.at(p.port))
			if err != nil {
				return err
			}
			arrived = func(until time.Time) error {
				_ = server.SetDeadline(until)
				n, sender, err := server.ReadFrom(data)
				if err == nil {
					_, err = server.WriteTo(data[:n], sender)
				}
				return err
			}
		}
		_, err = client.Write(data)
	case "icmp":
		network, number, request, reply := "ip4:icmp", 1, icmp.Type(ipv4.ICMPTypeEcho), icmp.Type(ipv4.ICMPTypeEchoReply)
		if to.ip.Is6() {
			network, number, request, reply = "ip6:ipv6-icmp", 58, ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply
		}
		client, err1 := listen(from, network, from.ip.String())
		server, err2 := listen(to, network, to.ip.String())
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		sees := func(c net.PacketConn, kind icmp.Type) func(time.Time) error {
			return func(until time.Time) error {
				_ = c.SetDeadline(until)
				for buffer := make([]byte, 1<<16); ; {
					n, _, err := c.ReadFrom(buffer)
					if err != nil {
						return err
					}
					if m, err := icmp.ParseMessage(number, buffer[:n]); err == nil && m.Type == kind && m.Body.(*icmp.Echo).ID == int(p.source) {
						return nil
					}
				}
			}
		}
		arrived, answered = sees(server, request), sees(client, reply)
		packet, _ := (&icmp.Message{Type: request, Body: &icmp.Echo{ID: int(p.source), Data: data}}).Marshal(nil)
		_, err = client.WriteTo(packet, &net.IPAddr{IP: to.ip.AsSlice()})
	}
	until, _ := ctx.Deadline()
	switch {
	case err != nil:
	case passes:
		if err = arrived(until); err == nil && answered != nil {
			err = answered(until)
		}
	default:
		if err = (probe{subject: p.subject, peer: p.peer, protocol: "tcp", port: fencePort}).expect(ctx, true); err == nil && arrived(time.Now().Add(2*time.Millisecond)) == nil {
			err = errors.New("it has arrived")
		}
	}
	if err != nil {
		return fmt.Errorf("%s from %s to %s, %d bytes, which is to pass: %v: %w", p.protocol, from.at(p.source), to.at(p.port), p.size, passes, err)
	}
	return nil
}

// beginConnection returns when the SYN is sent.
func beginConnection(from, to end, port uint16) (f *os.File, err error) {
	family, address := syscall.AF_INET6, syscall.Sockaddr(&syscall.SockaddrInet6{Addr: to.ip.As16(), Port: int(port)})
	if to.ip.Is4() {
		family, address = syscall.AF_INET, &syscall.SockaddrInet4{Addr: to.ip.As4(), Port: int(port)}
	}
	err = from.ns.Do(func() error {
		fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		f = os.NewFile(uintptr(fd), "client")
		if err := syscall.Connect(fd, address); err != syscall.EINPROGRESS {
			return err
		}
		return nil
	})
	return f, err
}

// modelRule is a rule as the model reads it.
type modelRule struct {
	out         bool
	protocol    string
	first, last uint16 // 0: all
	peer        string // empty, a subnet, or the group of the member
}

func (r modelRule) String() string {
	text, preposition := "in "+r.protocol, " from "
	if r.out {
		text, preposition = "out "+r.protocol, " to "
	}
	if r.first > 0 {
		text += fmt.Sprintf(" %d-%d", r.first, r.last)
	}
	if r.peer != "" {
		text += preposition + r.peer
	}
	return text
}

func modelAllows(rules []modelRule, p probe, member bool) bool {
	return p.out && !slices.ContainsFunc(rules, func(r modelRule) bool { return r.out }) || slices.ContainsFunc(rules, func(r modelRule) bool {
		subnet, _ := netip.ParsePrefix(r.peer)
		return r.out == p.out && (r.protocol == "any" || r.protocol == p.protocol) && (r.first == 0 || r.first <= p.port && p.port <= r.last) &&
			(r.peer == "" || r.peer == "members" && member || subnet.Contains(p.peer.ip))
	})
}

func drawRules(rng *rand.Rand, peers []netip.Addr) (rules []modelRule) {
	for range rng.IntN(7) {
		r := modelRule{out: rng.IntN(3) == 0, protocol: []string{"tcp", "tcp", "udp", "udp", "icmp", "any"}[rng.IntN(6)]}
		if (r.protocol == "tcp" || r.protocol == "udp") && rng.IntN(4) > 0 {
			r.first = 2000 + uint16(rng.IntN(3))
			r.last = r.first + uint16(rng.IntN(2))
		}
		switch ip := peers[rng.IntN(len(peers))]; rng.IntN(4) {
		case 0:
		case 1:
			r.peer = "members"
		default:
			r.peer = netip.PrefixFrom(ip, []int{0, ip.BitLen() - 8, ip.BitLen() - 1, ip.BitLen()}[rng.IntN(4)]).Masked().String()
		}
		rules = append(rules, r)
	}
	return rules
}

// Random rules of two groups are compared with a model, by real packets, before and after a move.
func TestSecurityGroupsAgainstAModel(t *testing.T) {
	seed, _ := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64)
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("RAPID_SEED=%d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	group(t, "members", "in any")
	group(t, "drawn0")
	group(t, "drawn1")
	for _, driver := range Drivers {
		t.Run(driver, func(t *testing.T) {
			args := "--network " + driver + " --ipadd auto"
			subject := start(t, "subject", "n1", args+" --security-group drawn0,drawn1")
			peers := []Guest{start(t, "member", "n1", args+" --security-group members"), start(t, "stranger", "n2", args)}
			for _, g := range append(peers, subject) {
				inside(t, g, "echo 0 >/proc/sys/net/ipv4/icmp_ratemask; echo 0 >/proc/sys/net/ipv6/icmp/ratelimit")
			}
			counts := map[bool]int{}
			compare := func(rules []modelRule) {
				for i, peer := range peers {
					for _, v6 := range []bool{false, true} {
						p := probe{subject: endOf(t, subject, v6), peer: endOf(t, peer, v6)}
						for _, p.out = range []bool{false, true} {
							for _, kind := range []probe{{protocol: "tcp"}, {protocol: "udp"}, {protocol: "udp", size: 5000}, {protocol: "udp", closed: true},
								{protocol: "icmp"}, {protocol: "icmp", size: 5000}} {
								p.protocol, p.size, p.closed, p.port = kind.protocol, kind.size, kind.closed, 2000+uint16(rng.IntN(4))
								want := modelAllows(rules, p, i == 0)
								if counts[want]++; t.Failed() {
									return
								} else if err := p.expect(timely(t), want); err != nil {
									t.Errorf("%q: %v", rules, err)
								}
							}
						}
					}
				}
			}
			for round := range 6 {
				var rules []modelRule
				for _, name := range []string{"drawn0", "drawn1"} {
					args := []string{"--rule", fenceRule}
					for _, r := range drawRules(rng, slices.Concat(peers[0].Addresses, peers[1].Addresses)) {
						rules, args = append(rules, r), append(args, "--rule", r.String())
					}
					ctl(t, "security-group set "+name+" --rule-del all", args...)
				}
				compare(rules)
				to := []string{"n2", "n1"}[round%2]
				ctl(t, "migrate subject --to "+to)
				runsOn(t, subject, to)
				compare(rules)
			}
			t.Logf("%d probes passed, and %d were dropped", counts[true], counts[false])
			if min(counts[true], counts[false]) < 50 {
				t.Errorf("the rules decide too little")
			}
			var g cluster.SecurityGroupStatus
			harness.Check(t, l.JSON(timely(t), &g, "security-group", "show", "drawn0"))
			if len(g.Members) != 1 || g.Members[0].Problem != "" {
				t.Errorf("members: %+v", g.Members)
			}
		})
	}
}
