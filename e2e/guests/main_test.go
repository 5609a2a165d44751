package guests

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var c *harness.Cluster

var releases = []string{"debian-12-systemd", "debian-13-systemd"}

func TestMain(m *testing.M) {
	harness.Suite{
		Lab:       lab.Config{Name: fmt.Sprint("guests", os.Getpid()), Masters: 1, Nodes: 3, Unlike: true},
		Templates: append(releases, "busybox"),
	}.Main(m, &c)
}

// guest is a container that moves between n1 and n2.
type guest struct {
	name, ip          string
	node, destination string
	twinned           int // of its moves
}

var guests int

// create starts a container that lives as long as the test.
func create(t *testing.T, template, node string, args ...string) *guest {
	t.Helper()
	return createWith(t, template, node, fmt.Sprintf("10.77.1.%d/16", guests+1), args...)
}

// createWith is create with a given --ipadd.
func createWith(t *testing.T, template, node, address string, args ...string) *guest {
	t.Helper()
	guests++
	g := &guest{fmt.Sprint("guest", guests), strings.TrimSuffix(address, "/16"), node, "n2", 0}
	if slices.Contains(args, "--layout=image") { // its loop device follows from its CTID, and other labs share the kernel
		g.name = fmt.Sprint(10000 + os.Getpid()%4000*100 + guests)
	}
	t.Cleanup(func() {
		for _, args := range [][]string{{"stop", g.name, "--fast"}, {"destroy", g.name, "--yes"}} {
			if _, err := c.Must(context.Background(), args...); err != nil {
				t.Error(err)
			}
		}
	})
	must(t, append([]string{"create", g.name, "--ostemplate", template, "--on", node, "--ipadd", address, "--start"}, args...)...)
	return g
}

func must(t *testing.T, args ...string) string {
	t.Helper()
	return strings.TrimSpace(c.Run(t, t.Context(), args...))
}

// fails runs a command that must fail with all of the given texts in its message.
func fails(t *testing.T, args []string, texts ...string) {
	t.Helper()
	r, err := c.CLI(t.Context(), args...)
	for _, text := range texts {
		if err != nil || r.Code == 0 || !strings.Contains(r.Stderr, text) {
			t.Fatalf("%v: %+v, %v; want a failure with %q", args, r, err, text)
		}
	}
}

func (g *guest) sh(t *testing.T, script string) string {
	t.Helper()
	return must(t, "exec", g.name, "--", "sh", "-ec", script)
}

func poll(t *testing.T, what string, f func() error) {
	t.Helper()
	if err := harness.Poll(t.Context(), what, time.Minute, f); err != nil {
		t.Fatal(err)
	}
}

// until repeats a script until it succeeds.
func (g *guest) until(t *testing.T, script string) {
	t.Helper()
	poll(t, script, func() error {
		_, err := c.Must(t.Context(), "exec", g.name, "--", "sh", "-ec", script)
		return err
	})
}

// booted waits for the end of the boot, which must have no failed unit.
func (g *guest) booted(t *testing.T) {
	t.Helper()
	g.until(t, "systemctl is-system-running --wait | grep -E 'running|degraded'")
	g.sh(t, "systemctl is-system-running || { systemctl --failed >&2; false; }")
}

// migrate moves the guest and returns the downtime.
func (g *guest) migrate(t *testing.T, args ...string) time.Duration {
	t.Helper()
	var m cluster.Migration
	if err := c.JSON(t.Context(), &m, append([]string{"migrate", g.name, "--to", g.destination}, args...)...); err != nil {
		t.Fatal(err)
	}
	if len(args) == 0 && !cluster.Live(m.Mode) {
		t.Fatalf("it moved in mode %s", m.Mode)
	}
	if m.Stats.EarlyPause > 0 {
		t.Logf("twins: %d %s; longest earlier pause %v", m.Stats.Twins, m.Stats.NoTwins, m.Stats.EarlyPause)
	}
	if m.Stats.Twins > 0 {
		g.twinned++
	}
	g.node, g.destination = g.destination, g.node
	return m.Stats.Frozen
}
