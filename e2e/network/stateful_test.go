//go:build failpoints

package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// echoServer takes 16 MB, far more than any window, and then echoes a line.
const echoServer = `setsid nc -ll -p 7777 -e sh -c 'head -c 16000000 >/dev/null; echo ping; read line; echo $line' </dev/null >/dev/null 2>&1 &
	until netstat -ltn | grep -q :7777; do usleep 10000; done`

// n1 drops invalid packets that it routes, and here also those that it bridges.
func TestReturnToAStatefulFirewall(t *testing.T) {
	const filter = "for t in iptables ip6tables; do echo $on >/proc/sys/net/bridge/bridge-nf-call-$t; done"
	sh(t, "n1", "on=1; "+filter)
	defer sh(t, "n1", "on=0; "+filter)
	for _, driver := range []string{"bridged", "routed"} {
		t.Run(driver, func(t *testing.T) {
			g := start(t, "returning", "n1", "--network "+driver+" --ipadd auto")
			inside(t, g, echoServer)
			var all []*echo
			for _, ip := range g.Addresses {
				all = append(all, dialEcho(t, l.HostNet(lab.ClientHost), ip))
			}
			ctl(t, "migrate returning --to n2")
			for _, e := range all {
				harness.Check(t, e.ask(make([]byte, 16000000), "ping\n"))
			}
			idle := dialEcho(t, l.HostNet(lab.ClientHost), g.Addresses[0])
			ctl(t, "migrate returning --to n1")
			// To a host that has never seen the connection, a FIN is invalid.
			harness.Check(t, errors.Join(idle.Conn.(*net.TCPConn).CloseWrite(), idle.ask(nil, "ping\n")))
			for _, e := range all {
				harness.Check(t, e.ask([]byte("pong\n"), "pong\n"))
			}
		})
	}
}

func TestGatewayReturnsToAStatefulFirewall(t *testing.T) {
	ctl(t, "network create plain --driver vxlan --subnet 10.52.0.0/24 --gateway-node n1")
	t.Cleanup(func() { ctl(t, "network remove plain") })
	g := start(t, "behind", "n2", "--network plain --ipadd auto")
	inside(t, g, echoServer)
	through := func(node string) {
		ctl(t, "network set plain --gateway-node "+node)
		sh(t, lab.ClientHost, "ip route replace 10.52.0.0/24 via 10.77.0.2"+node[1:])
	}
	through("n1")
	e := dialEcho(t, l.HostNet(lab.ClientHost), g.Addresses[0])
	through("n2")
	harness.Check(t, e.ask(make([]byte, 16000000), "ping\n"))
	through("n1")
	harness.Check(t, e.ask([]byte("pong\n"), "pong\n"))
}

type echo struct{ net.Conn }

func dialEcho(t *testing.T, from Namespace, ip netip.Addr) (e *echo) {
	e = &echo{}
	harness.Check(t, from.Do(func() (err error) {
		e.Conn, err = (&net.Dialer{KeepAlive: -1, Timeout: patience / 6}).Dial("tcp", netip.AddrPortFrom(ip, 7777).String())
		return err
	}))
	t.Cleanup(func() { e.Close() })
	return e
}

func (e *echo) ask(question []byte, want string) error {
	got := make([]byte, len(want))
	err := e.SetDeadline(time.Now().Add(patience / 3))
	if _, failed := e.Write(question); failed != nil && len(question) > 0 || err != nil {
		return errors.Join(err, failed)
	}
	if _, err := io.ReadFull(e, got); err != nil || string(got) != want {
		return fmt.Errorf("%s has answered %q: %v", e.RemoteAddr(), got, err)
	}
	return nil
}
