//go:build failpoints

package network

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/workload"
)

// silence is how long an answer is waited for that must not come.
const silence = 300 * time.Millisecond

// unreachable checks that no connection can be made to a port of any of the addresses.
func unreachable(t *testing.T, from Namespace, port string, all ...netip.Addr) {
	t.Helper()
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, ip := range all {
		wg.Go(func() {
			err := from.Do(func() error {
				c, err := net.DialTimeout("tcp", net.JoinHostPort(ip.String(), port), silence)
				if err == nil {
					c.Close()
				}
				return err
			})
			if failure, ok := errors.AsType[net.Error](err); !ok || !failure.Timeout() {
				t.Errorf("port %s of %s from %s: %v, want silence", port, ip, from, err)
			}
		})
	}
}

func TestInbound(t *testing.T) {
	nat4, nat6 := netip.MustParseAddr("10.77.8.2"), netip.MustParseAddr("fd77::8:2")
	ctl(t, "network create vault --driver vxlan --subnet 10.55.0.0/24 --subnet fd55::/64 --gateway-node n1 --nat-address "+nat4.String()+","+nat6.String())
	ctl(t, "network create yard --driver vxlan --subnet 10.56.0.0/24 --subnet fd56::/64 --gateway-node n1 --nat")
	t.Cleanup(func() {
		sh(t, lab.ClientHost, "ip route flush 10.55.0.0/24; ip -6 route flush fd55::/64")
		ctl(t, "network remove vault")
		ctl(t, "network remove yard")
	})
	g := start(t, "hidden", "n2", "--network vault --ipadd auto")
	guest, client, stranger := guestNet(t, g), l.HostNet(lab.ClientHost), guestNet(t, start(t, "stranger", "n2", "--network yard --ipadd auto"))
	routeBy := func(node string) {
		sh(t, lab.ClientHost, "ip route replace 10.55.0.0/24 via 10.77.0.2"+node[1:]+"; ip route replace fd55::/64 via fd77::2"+node[1:])
	}

	ctl(t, "network forward add vault 8000-8009 hidden")
	ctl(t, "network forward add vault 9000-9009 hidden:7100")
	ctl(t, "network forward add vault 9000-9009 hidden:5300-5309 --protocol udp")
	has(t, ctl(t, "network forward list vault"), "10.77.8.2:8000-8009", "["+g.Addresses[1].String()+"]:7100-7109")
	refused(t, "network forward add vault 8009-8020 hidden", 4, "8000-8009/tcp is forwarded")
	refused(t, "network forward add vault 100-109 hidden:200-201", 2, "not as many")
	refused(t, "network forward remove vault 8005", 4, "whole")
	refused(t, "network forward remove vault 8000", 4, "whole")

	var kept []pipe
	for _, nat := range []netip.Addr{nat4, nat6} {
		kept = append(kept, open(t, client, guest, nat, 8009, 8009), open(t, client, guest, nat, 9003, 7103))
	}
	kept = append(kept, datagrams(t, client, guest, nat4, 9009, 5309),
		open(t, guest, client, netip.MustParseAddr(Client4), 0, 0), open(t, guest, client, netip.MustParseAddr(Client6), 0, 0))
	for _, node := range []string{"n1", "n2", "n3"} { // only n1 is the stranger's gateway too
		ctl(t, "network set vault --gateway-node "+node)
		t.Log("the gateway is", node)
		routeBy(node)
		for _, p := range kept {
			harness.Check(t, p.works())
		}
		for _, nat := range []netip.Addr{nat4, nat6} {
			harness.Check(t, errors.Join(open(t, client, guest, nat, 8000, 8000).works(), open(t, stranger, guest, nat, 9000, 7100).works()))
		}
		unreachable(t, client, workload.Port, g.Addresses...)
		unreachable(t, client, "8000", g.Addresses...)
		unreachable(t, client, "8010", nat4, nat6)
		if node == "n1" {
			unreachable(t, stranger, workload.Port, g.Addresses...)
		}
	}

	// The same ways lead in once they are allowed.
	ctl(t, "network set vault --gateway-node n1 --allow-inbound yes")
	routeBy("n1")
	for _, ip := range g.Addresses {
		harness.Check(t, errors.Join(open(t, client, guest, ip, 0, 0).works(), open(t, stranger, guest, ip, 0, 0).works()))
	}
	ctl(t, "network set vault --allow-inbound no")
	unreachable(t, client, workload.Port, g.Addresses...)

	ctl(t, "network forward remove vault 8000-8009")
	unreachable(t, client, "8000", nat4, nat6)
	harness.Check(t, errors.Join(kept[1].works(), kept[3].works(), kept[4].works())) // those of other ranges stay
}
