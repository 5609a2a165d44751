package fidelity

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/lab"
)

// dial connects from the lab's client host.
func (g *guest) dial(port int, request string) (net.Conn, error) {
	conn, err := c.Lab.DialFrom(g.t.Context(), lab.ClientHost, fmt.Sprintf("%s:%d", g.ip, port))
	if err == nil {
		_, err = io.WriteString(conn, request)
	}
	return conn, err
}

// readPattern expects what put_pattern writes and an orderly end, and closes.
func readPattern(conn net.Conn, size int) error {
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
	data, err := io.ReadAll(conn)
	if err != nil || len(data) != size {
		return fmt.Errorf("%v sent %d of %d bytes: %v", conn.RemoteAddr(), len(data), size, err)
	}
	for i, b := range data {
		if b != byte(i%251) {
			return fmt.Errorf("%v: byte %d differs", conn.RemoteAddr(), i)
		}
	}
	return nil
}

// One connection waits for accept, one is half open, and one was closed with unsent data; all behind a stateful firewall.
func TestStalledRemoteClients(t *testing.T) {
	g := newGuest(t)
	g.sh(`nft 'table inet f { chain in { type filter hook input priority 0; policy drop;
		iif lo accept; ct state established accept; tcp dport 7020-7022 tcp flags syn accept; }; }'`)
	g.start("stalled_server")
	var conns []net.Conn
	for i, request := range []string{"request", "", ""} {
		conn, err := g.dial(7020+i, request)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	g.sh("for i in $(seq 100); do netstat -tn | grep -q FIN_WAIT1 && exit; usleep 100000; done; false")
	g.journey()
	if _, err := io.WriteString(conns[1], "request"); err != nil {
		t.Error(err)
	}
	g.sh(": >/migrated")
	for _, conn := range conns {
		if err := readPattern(conn, 300000); err != nil {
			t.Error(err)
		}
	}
	g.finish("stalled_server")
}

func TestAbortUnderLoad(t *testing.T) {
	g := newGuest(t)
	g.start("busy_server")
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var served atomic.Int64
	defer clients.Wait()
	defer stop()
	for range 8 {
		clients.Go(func() {
			for ctx.Err() == nil {
				conn, err := g.dial(7023, "request")
				if err == nil {
					err = readPattern(conn, 20000)
				}
				if err != nil {
					t.Error(err)
					return
				}
				served.Add(1)
			}
		})
	}
	g.abort()
	if t.Logf("%d connections", served.Load()); served.Load() == 0 {
		t.Error("no client was served")
	}
}
