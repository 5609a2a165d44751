//go:build failpoints

package network

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/workload"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

var l Lab

// patience is how long anything is waited for.
const patience = 90 * time.Second

func TestMain(m *testing.M) {
	up := func(ctx context.Context, cfg lab.Config) (_ *harness.Cluster, err error) {
		l, err = Up(ctx, cfg)
		return l.Cluster, err
	}
	harness.Suite{Lab: lab.Config{Name: "e2enet", Masters: 3, Unlike: true, SharedStorage: true}, Traps: "failpoints", Up: up}.Main(m, &l.Cluster)
}

func timely(t *testing.T) context.Context { return harness.Context(t, patience) }

// ctl runs a command line, which is split at blanks.
func ctl(t *testing.T, line string, more ...string) string {
	t.Helper()
	out, err := l.Must(timely(t), append(strings.Fields(line), more...)...)
	harness.Check(t, err)
	return out
}

func refused(t *testing.T, line string, code int, text string) {
	t.Helper()
	r, err := l.CLI(timely(t), strings.Fields(line)...)
	harness.Check(t, err)
	if r.Code != code || !strings.Contains(r.Stderr, text) {
		t.Errorf("%s: exit %d, %q; want exit %d and %q", line, r.Code, r.Stderr, code, text)
	}
}

func sh(t *testing.T, host, script string) string {
	t.Helper()
	out, err := l.Sh(timely(t), host, script)
	harness.Check(t, err)
	return out
}

func inside(t *testing.T, g Guest, script string) string {
	t.Helper()
	return ctl(t, "exec "+g.CTID+" -- /bin/sh -ec", script)
}

// has checks that text contains each part, or, for one that begins with "!", that it does not.
func has(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, p := range parts {
		if part, absent := strings.CutPrefix(p, "!"); strings.Contains(text, part) == absent {
			t.Errorf("want %q in:\n%s", p, text)
		}
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	harness.Check(t, harness.Poll(context.Background(), what, patience, func() error {
		if ok() {
			return nil
		}
		return errors.New("not so")
	}))
}

// start makes a guest that is destroyed with the test.
func start(t *testing.T, name, on, args string) Guest {
	t.Helper()
	g, err := l.Start(timely(t), name, on, strings.Fields(args)...)
	if g.CTID != "" {
		t.Cleanup(func() { ctl(t, "destroy --yes --force "+name) })
	}
	harness.Check(t, err)
	return g
}

func guestNet(t *testing.T, g Guest) Namespace {
	t.Helper()
	ns, err := l.GuestNet(timely(t), g.CTID)
	harness.Check(t, err)
	return ns
}

// clients has one connection to each address of a guest.
type clients []*workload.Client

func connect(t *testing.T, g Guest) (all clients) {
	t.Helper()
	for _, ip := range g.Addresses {
		c, err := l.Connect(timely(t), t.Context(), ip)
		harness.Check(t, err)
		all = append(all, c)
	}
	return all
}

// unbroken checks that each client is answered on its first connection, and has missed nothing.
func (all clients) unbroken(t *testing.T) {
	t.Helper()
	for i, c := range all {
		harness.Check(t, errors.Join(c.Answer(timely(t)), c.Answer(timely(t)), c.Err()))
		if n := c.Mark().Connections; n != 1 {
			t.Errorf("client %d has needed %d connections", i, n)
		}
	}
}

func arm(t *testing.T, host string, p failpoint.Point, g Guest, action string) *failpoint.Trap {
	t.Helper()
	dir, err := l.Lab.RunPath(host, "failpoints")
	harness.Check(t, err)
	trap, err := failpoint.Dir(dir).Arm(p, g.CTID, 1, action)
	harness.Check(t, err)
	t.Cleanup(func() { _ = trap.Release() })
	return trap
}

func runsOn(t *testing.T, g Guest, node string) {
	t.Helper()
	eventually(t, g.Name+" runs on "+node, func() bool {
		c, err := l.Container(timely(t), g.CTID)
		return err == nil && c.Node == node && c.State == "running" && c.Migration == ""
	})
}
