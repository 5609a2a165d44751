package fidelity

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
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

// keepAsking has clients connect, one after the other, until the function that it returns is called.
func (g *guest) keepAsking(port int, request string, size int) (stop func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	var clients sync.WaitGroup
	var served atomic.Int64
	for range 8 {
		clients.Go(func() {
			for ctx.Err() == nil {
				conn, err := g.dial(port, request)
				if err == nil {
					err = readPattern(conn, size)
				}
				if err != nil {
					g.t.Error(err)
					return
				}
				served.Add(1)
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
		if g.t.Logf("%d connections", served.Load()); served.Load() == 0 {
			g.t.Error("no client was served")
		}
	}
}

func TestAbortUnderLoad(t *testing.T) {
	g := newGuest(t)
	g.start("busy_server")
	defer g.keepAsking(7023, "request", 20000)()
	g.abort()
}

func TestTwinsOfAServerThatSpeaksFirst(t *testing.T) {
	g := newQuietGuest(t)
	g.start("greeting_server")
	defer g.keepAsking(7024, "", 100)()
	for range 3 {
		if g.migrate(); g.lastMigration().Stats.EarlyPause == 0 {
			t.Errorf("no early dump: %+v", g.lastMigration().Stats)
		}
	}
}

const loseAcks = `nft 'table inet lose { chain in { type filter hook input priority 0; ct state new counter; iif != lo tcp flags == ack drop; }; }'`

// halfOpenMany makes connections as [guest.halfOpen] does.
func (g *guest) halfOpenMany(port, count int, pause time.Duration) {
	g.sh(loseAcks)
	for range count {
		conn, err := g.dial(port, "")
		harness.Check(g.t, err)
		g.t.Cleanup(func() { conn.Close() })
		time.Sleep(pause)
	}
	g.wantHalfOpen(count)
}

func (g *guest) wantHalfOpen(count int) {
	g.t.Helper()
	if got := strings.TrimSpace(g.sh(`awk '$4 == "03" { print $3 }' /proc/net/tcp /proc/net/tcp6 | sort -u | wc -l`)); got != fmt.Sprint(count) {
		g.t.Fatalf("%s half-open connections, want %d", got, count)
	}
}

func TestHalfOpenConnectionsRetransmitUnderTheFreeze(t *testing.T) {
	g := newQuietGuest(t)
	g.start("restarted_server")
	g.sh(`until netstat -ltn | grep :7025; do usleep 10000; done; nft 'table inet f { chain c { type filter hook output priority 0; oif != lo ct state untracked drop; }; }'`)
	g.halfOpenMany(7025, 1000, 4*time.Millisecond) // so that some of their timers expire at any moment
	g.migrate()
	g.wantHalfOpen(1000)
}

func TestHalfOpenConnectionsOfAClosedListener(t *testing.T) {
	g := newQuietGuest(t)
	g.start("restarted_server")
	g.sh("until netstat -ltn | grep :7025; do usleep 10000; done")
	g.halfOpenMany(7025, 100, 0)
	g.sh(`while awk '$4 == "03" && $7 < 3' /proc/net/tcp6 | grep -q .; do usleep 50000; done`) // their timers, which would end them, then take 8 s
	g.sh(": >/restart; while test -e /restart; do usleep 10000; done")
	g.sh(`nft 'table inet f { chain c { type filter hook input priority 0; iif lo tcp dport 7025 counter; }; }'`)
	g.wantHalfOpen(100)
	g.migrate()
	g.wantHalfOpen(0)
	if rule := g.sh("nft list table inet f"); !strings.Contains(rule, "packets 100 ") { // a second one follows a wait for an answer
		t.Errorf("want one probe for each: %s", rule)
	}
}

func TestHalfOpenConnectionOfATransparentListener(t *testing.T) {
	g := newQuietGuest(t)
	g.start("transparent_server")
	g.sh(`nft 'table ip p { chain c { type filter hook prerouting priority -150; iif != lo tcp dport 7027 tproxy to :7026 accept; }; }'`)
	g.halfOpenMany(7027, 1, 0)
	if out := g.fails("migrate", g.name, "--to", g.destination); !strings.Contains(out, "has not accepted") {
		t.Error(out)
	}
	g.wantHalfOpen(1)
}

// halfOpen returns a connection that the client takes for established, and whose SYN-ACK was sent again. The guest loses the end of the handshake.
func (g *guest) halfOpen() net.Conn {
	g.start("greeting_server")
	g.sh(loseAcks)
	conn, err := g.dial(7024, "")
	harness.Check(g.t, err)
	g.sh(`until awk '$4 == "03" && $7 != "00000000"' /proc/net/tcp6 | grep .; do usleep 20000; done`)
	return conn
}

func TestHalfOpenConnectionBehindRules(t *testing.T) {
	for _, test := range []struct{ hook, rule, refusal string }{
		{"output", "oif != lo tcp sport 7024 ct state untracked drop", ""},
		{"input", "iif lo tcp dport 7024 drop", "half-open connection"},
	} {
		g := newQuietGuest(t)
		conn := g.halfOpen()
		g.sh(fmt.Sprintf("nft 'table inet f { chain c { type filter hook %s priority 0; %s; }; }'", test.hook, test.rule))
		if test.refusal == "" {
			g.migrate()
		} else if out := g.fails("migrate", g.name, "--to", g.destination); !strings.Contains(out, test.refusal) {
			t.Errorf("%s, want %q", out, test.refusal)
		}
		g.sh("nft flush ruleset")
		harness.Check(t, readPattern(conn, 100))
	}
}

func TestHalfOpenConnectionWithoutANeighbour(t *testing.T) {
	g := newTwinned(t, nil)
	conn := g.halfOpen()
	g.fixtures = []string{"flush"} // the client's answers are lost until the move is over
	g.sh(`echo "/tools/nft 'table arp lose { chain in { type filter hook input priority 0; drop; }; }'; /tools/ip neigh flush all; : >/gate/changed.flush" >/flush`)
	g.sh(`setsid sh -c 'until test -e /gate/open; do usleep 20000; done; sh /flush' </dev/null >/dev/null 2>&1 &`)
	if r := g.migrateWith(failpoint.HostFence.After(), failpoint.Hold, g.open, "--standby=false"); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	g.sh("nft flush ruleset")
	harness.Check(t, readPattern(conn, 100))
}
