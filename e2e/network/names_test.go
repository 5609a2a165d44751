//go:build failpoints

package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// upstream runs the name server that the lab's agents are given. It knows one name, asks nobody, and logs the queries.
func upstream(t *testing.T) (queries func() string) {
	log := filepath.Join(t.TempDir(), "queries")
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		out, err := l.Lab.OnLAN(t.Context(), "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--bind-interfaces",
			"--listen-address="+lab.Gateway, "--host-record=www.example.test,192.0.2.80", "--local=/#/", "--log-queries", "--log-facility="+log)
		if t.Context().Err() == nil {
			t.Errorf("the upstream server has ended: %v: %s", err, out)
		}
	})
	queries = func() string {
		text, _ := os.ReadFile(log) // until it has started
		return string(text)
	}
	eventually(t, "the upstream server runs", func() bool { return strings.Contains(queries(), "started") })
	return queries
}

// resolver asks one server from a namespace. protocol is udp or tcp.
func resolver(from Namespace, protocol, server string) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (c net.Conn, err error) {
		err = from.Do(func() (err error) {
			c, err = new(net.Dialer).DialContext(ctx, protocol, net.JoinHostPort(server, "53"))
			return err
		})
		return c, err
	}}
}

// leadsTo checks that a name has exactly these addresses.
func leadsTo(ctx context.Context, r *net.Resolver, name string, want ...netip.Addr) error {
	got, err := r.LookupNetIP(ctx, "ip", name+".")
	if failure, ok := errors.AsType[*net.DNSError](err); ok && failure.IsNotFound {
		err = nil
	}
	for i := range got {
		got[i] = got[i].Unmap()
	}
	if slices.SortFunc(got, netip.Addr.Compare); err == nil && !slices.Equal(got, want) {
		err = fmt.Errorf("%s is %v, want %v", name, got, want)
	}
	return err
}

// dnsmasqs lists the processes on a host that serve a network.
func dnsmasqs(t *testing.T, host, network string) []string {
	return strings.Fields(sh(t, host, `for p in /proc/[0-9]*; do ! grep -qsxzF -e --local=/`+network+`.internal/ $p/cmdline || [ $(cat $p/comm) != dnsmasq ] || echo ${p#/proc/}; done`))
}

func TestNames(t *testing.T) {
	queries := upstream(t)
	ctl(t, "network create shop --driver vxlan --subnet 10.52.0.0/23 --subnet fd52::/64 --nat --gateway-node n1")
	ctl(t, "network create office --driver vxlan --subnet 10.53.0.0/24 --gateway-node n1")
	t.Cleanup(func() {
		ctl(t, "network remove shop")
		ctl(t, "network remove office")
		eventually(t, "no dnsmasq is left", func() bool { return len(dnsmasqs(t, "n1", "shop"))+len(dnsmasqs(t, "n1", "office")) == 0 })
	})
	db, clerk := start(t, "db", "n2", "--network shop --ipadd auto"), start(t, "clerk", "n2", "--network office --ipadd auto")
	both := start(t, "both", "n2", "--network office --ipadd auto --netif eth1,network=shop,ip=auto")
	shop := resolver(guestNet(t, db), "udp", "10.52.0.1")
	soon := func(t *testing.T, r *net.Resolver, name string, want ...netip.Addr) {
		t.Helper()
		harness.Check(t, harness.Poll(t.Context(), name, patience/6, func() error { return leadsTo(timely(t), r, name, want...) }))
	}

	t.Run("forwards and backwards, in both families", func(t *testing.T) {
		has(t, ctl(t, "network show shop"), "NAME.shop.internal", "!dns problem")
		has(t, inside(t, db, "cat /etc/resolv.conf"), "nameserver 10.52.0.1\n", "search shop.internal\n", "!"+lab.Gateway)
		for _, protocol := range []string{"udp", "tcp"} {
			for _, server := range []string{"10.52.0.1", "fd52::1"} {
				r := resolver(guestNet(t, db), protocol, server)
				harness.Check(t, errors.Join(leadsTo(timely(t), r, "db.shop.internal", db.Addresses...), leadsTo(timely(t), r, "db", db.Addresses...),
					leadsTo(timely(t), r, "both.shop.internal", both.Addresses[1:]...), leadsTo(timely(t), r, "clerk.shop.internal"), leadsTo(timely(t), r, "clerk"),
					leadsTo(timely(t), r, "www.example.test", netip.MustParseAddr("192.0.2.80"))))
				for ip, want := range map[string]string{db.Addresses[0].String(): "db.shop.internal.", db.Addresses[1].String(): "db.shop.internal.", "10.52.1.9": "", "fd52::99": ""} {
					if names, err := r.LookupAddr(timely(t), ip); strings.Join(names, " ") != want {
						t.Errorf("%s is %v, %v; want %q", ip, names, err, want)
					}
				}
			}
		}
	})
	t.Run("a guest in two networks finds the names of both", func(t *testing.T) {
		has(t, inside(t, both, "ping -4 -c1 db; ping -6 -c1 db.shop.internal; ping -c1 clerk"), db.Addresses[0].String(), db.Addresses[1].String(), clerk.Addresses[0].String())
		has(t, queries(), "www.example.test", "!.internal", "!.arpa", "!clerk")
	})
	t.Run("nobody else gets an answer", func(t *testing.T) {
		sh(t, lab.ClientHost, "ip route add 10.52.0.0/23 via 10.77.0.21; ip route add fd52::/64 via fd77::21")
		defer sh(t, lab.ClientHost, "ip route del 10.52.0.0/23; ip route del fd52::/64")
		client := l.HostNet(lab.ClientHost)
		for _, gateway := range []string{"10.52.0.1:54", "[fd52::1]:54"} {
			if _, err := l.Lab.DialFrom(timely(t), lab.ClientHost, gateway); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("the client does not reach the gateway: %v", err)
			}
		}
		for i, r := range []*net.Resolver{resolver(client, "udp", "10.52.0.1"), resolver(client, "tcp", "10.52.0.1"), resolver(client, "udp", "fd52::1"),
			resolver(guestNet(t, clerk), "udp", "10.52.0.1"), resolver(guestNet(t, clerk), "udp", "10.53.0.1")} {
			if got, err := r.LookupHost(harness.Context(t, silence), "db.shop.internal."); err == nil {
				t.Errorf("stranger %d is told %v", i, got)
			}
		}
	})
	t.Run("names follow their containers", func(t *testing.T) {
		ctl(t, "set both --name renamed")
		soon(t, shop, "renamed.shop.internal", both.Addresses[1:]...)
		soon(t, shop, "both.shop.internal")
		ctl(t, "set renamed --name both")
		ctl(t, "create 5201"+small+" --network shop --ipadd 10.52.1.7")
		soon(t, shop, "ct5201.shop.internal", netip.MustParseAddr("10.52.1.7"))
		ctl(t, "destroy --yes 5201")
		soon(t, shop, "ct5201.shop.internal")
	})
	t.Run("no query is refused in a handover", func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		result := make(chan error, 1)
		answered, lost := 0, 0
		go func() {
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				brief, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
				err := leadsTo(brief, shop, "db.shop.internal", db.Addresses...)
				late := brief.Err() != nil
				cancel()
				if failure, ok := errors.AsType[*net.DNSError](err); late || ok && failure.IsTimeout { // a resolver would ask again
					lost++
				} else if answered++; err != nil {
					result <- err
					return
				}
			}
			result <- nil
		}()
		for _, node := range []string{"n2", "n3", "n1"} {
			ctl(t, "network set shop --gateway-node "+node)
			harness.Check(t, leadsTo(timely(t), shop, "db.shop.internal", db.Addresses...))
		}
		stop()
		harness.Check(t, <-result)
		t.Logf("%d queries were answered, and %d not within 20 ms", answered, lost)
		if left := slices.Concat(dnsmasqs(t, "n2", "shop"), dnsmasqs(t, "n3", "shop")); len(left) > 0 {
			t.Errorf("former gateways run dnsmasq: %v", left)
		}
	})
	t.Run("dnsmasq outlives the agent, and the next one takes it over", func(t *testing.T) {
		before := dnsmasqs(t, "n1", "shop")
		harness.Check(t, l.Lab.Kill("n1", lab.RoleNode, syscall.SIGTERM))
		eventually(t, "the agent has ended", func() bool { return l.Lab.Kill("n1", lab.RoleNode, 0) != nil })
		harness.Check(t, leadsTo(timely(t), shop, "db.shop.internal", db.Addresses...))
		ctl(t, "set both --name meanwhile")
		defer ctl(t, "set meanwhile --name both")
		harness.Check(t, errors.Join(l.Lab.Start("n1"), l.Lab.WaitReady(timely(t))))
		soon(t, shop, "meanwhile.shop.internal", both.Addresses[1:]...)
		if after := dnsmasqs(t, "n1", "shop"); len(before) != 1 || !slices.Equal(before, after) {
			t.Errorf("the processes were %v, and are %v", before, after)
		}
	})
	t.Run("a killed dnsmasq is replaced, although its child has the port", func(t *testing.T) {
		parent := dnsmasqs(t, "n1", "shop")[0]
		idle, err := resolver(guestNet(t, db), "tcp", "10.52.0.1").Dial(t.Context(), "", "")
		harness.Check(t, err)
		defer idle.Close()
		eventually(t, "it has a child", func() bool { return len(dnsmasqs(t, "n1", "shop")) == 2 })
		sh(t, "n1", "kill -9 "+parent)
		eventually(t, "another runs", func() bool {
			return len(dnsmasqs(t, "n1", "shop")) == 1 && leadsTo(harness.Context(t, silence), shop, "db", db.Addresses...) == nil
		})
	})
	t.Run("one that hangs is replaced", func(t *testing.T) {
		sh(t, "n1", "kill -STOP "+dnsmasqs(t, "n1", "shop")[0])
		eventually(t, "another answers", func() bool { return leadsTo(harness.Context(t, silence), shop, "db", db.Addresses...) == nil })
		eventually(t, "the problem is gone", func() bool { return !strings.Contains(ctl(t, "network show shop"), "dns problem") })
	})
	t.Run("a host whose port is taken says so", func(t *testing.T) {
		var other net.PacketConn
		harness.Check(t, l.HostNet("n2").Do(func() (err error) { other, err = net.ListenPacket("udp", ":53"); return err }))
		defer other.Close()
		ctl(t, "network set office --nodes n1,n2") // the agents look at their networks
		eventually(t, "n2 has reported it", func() bool { return strings.Contains(findings(t), "node n2 would not answer for names") })
		refused(t, "network set shop --gateway-node n2", 4, "another server listens on port 53")
		const create = "network create lame --driver vxlan --subnet 10.54.0.0/24 --nat --gateway-node n2"
		refused(t, create+" --dns yes", 4, "port 53")
		refused(t, create, 0, "cannot find each other by name")
		harness.Check(t, other.Close())
		ctl(t, "network remove lame")
		eventually(t, "n2 is fit again", func() bool { return !strings.Contains(findings(t), "would not answer for names") })
	})
	t.Run("the setting of an existing network", func(t *testing.T) {
		refused(t, "network set bridged --dns yes", 2, "gateway node")
		refused(t, "network set office --dns no", 4, "name server of running or suspended containers")
		ctl(t, "set both --nameserver 10.53.0.1")
		refused(t, "network set office --dns no", 4, "(both)")
		ctl(t, "set both --nameserver "+lab.Gateway)
		has(t, inside(t, both, "cat /etc/resolv.conf"), lab.Gateway, "!10.53.0.1", "!internal")
		ctl(t, "stop clerk")
		ctl(t, "network set office --dns no")
		if left := dnsmasqs(t, "n1", "office"); len(left) > 0 {
			t.Errorf("dnsmasq runs on: %v", left)
		}
		ctl(t, "start clerk")
		has(t, inside(t, clerk, "cat /etc/resolv.conf"), lab.Gateway, "!10.53.0.1", "!internal")
		ctl(t, "network set office --dns yes")
		ctl(t, "restart clerk")
		has(t, inside(t, clerk, "ping -c1 both"), both.Addresses[0].String())
	})
}

// findings is what verify prints.
func findings(t *testing.T) string {
	r, err := l.CLI(timely(t), "verify")
	harness.Check(t, err)
	return r.Stdout
}
