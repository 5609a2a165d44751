package nesting

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var c *harness.Cluster

const template = "debian-12-systemd-nesting"

func TestMain(m *testing.M) {
	harness.Suite{Lab: lab.Config{Name: fmt.Sprint("nesting", os.Getpid()), Masters: 1, Nodes: 2}, Templates: []string{template}}.Main(m, &c)
}

// guest is a container that moves between n1 and n2.
type guest struct {
	t                 *testing.T
	name, ip          string
	node, destination string
}

var guests atomic.Int32

// boot starts a container that lives as long as the test.
func boot(t *testing.T, args ...string) *guest {
	t.Helper()
	n := guests.Add(1)
	g := &guest{t, fmt.Sprint("guest", n), fmt.Sprint("10.77.1.", n), "n1", "n2"}
	g.do("create", append([]string{"--ostemplate", template, "--on", g.node, "--ram", "1G", "--ipadd", g.ip + "/16", "--start"}, args...)...)
	t.Cleanup(func() {
		for _, args := range [][]string{{"stop", g.name, "--fast"}, {"destroy", g.name, "--yes"}} {
			if _, err := c.Must(context.Background(), args...); err != nil {
				t.Error(err)
			}
		}
	})
	g.booted()
	return g
}

// do runs a command of vzctl-cluster on the container.
func (g *guest) do(verb string, args ...string) string {
	g.t.Helper()
	out, err := c.Must(g.t.Context(), append([]string{verb, g.name}, args...)...)
	if err != nil {
		g.t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

func (g *guest) sh(script string) string {
	g.t.Helper()
	return g.do("exec", "--", "sh", "-ec", script)
}

// prints runs a script and compares its output.
func (g *guest) prints(script, want string) {
	g.t.Helper()
	if got := g.sh(script); got != want {
		g.t.Fatalf("%s\nprints %q, want %q", script, got, want)
	}
}

// until repeats a script until it succeeds.
func (g *guest) until(script string) {
	g.t.Helper()
	err := harness.Poll(g.t.Context(), script, time.Minute, func() error {
		_, err := c.Must(g.t.Context(), "exec", g.name, "--", "sh", "-ec", script)
		return err
	})
	if err != nil {
		g.t.Fatal(err)
	}
}

// booted waits for the end of the boot, which must have no failed unit.
func (g *guest) booted() {
	g.t.Helper()
	g.until("systemctl is-system-running --wait | grep -E 'running|degraded'")
	g.sh("systemctl is-system-running || { systemctl --failed >&2; false; }")
}

// stopEngines ends the daemons, and removes their bridges, which no live migration carries.
func (g *guest) stopEngines() {
	g.t.Helper()
	g.sh("systemctl stop docker.socket docker containerd podman.socket podman; for l in $(ip -br link show type bridge | cut -d' ' -f1); do ip link del $l; done")
}

func (g *guest) migrate(args ...string) {
	g.t.Helper()
	g.do("migrate", append([]string{"--to", g.destination}, args...)...)
	g.node, g.destination = g.destination, g.node
}

// moveLive migrates the container, which must not boot for that.
func (g *guest) moveLive() {
	g.t.Helper()
	const bootID = "cat /proc/sys/kernel/random/boot_id"
	before := g.sh(bootID)
	g.migrate()
	g.prints(bootID, before)
}

// refused expects check to find blockers, and a live migration to fail for the first of them before the freeze.
func (g *guest) refused() cluster.Blockers {
	g.t.Helper()
	var docs []struct{ Blockers cluster.Blockers }
	r, err := c.CLI(g.t.Context(), "check", g.name, "-j")
	if err != nil || json.Unmarshal([]byte(r.Stdout), &docs) != nil || len(docs) != 1 || len(docs[0].Blockers) == 0 {
		g.t.Fatalf("check: %+v, %v", r, err)
	}
	found := docs[0].Blockers
	freezes := func() int { return strings.Count(g.do("history", "-j"), `"freeze"`) }
	before := freezes()
	r, err = c.CLI(g.t.Context(), "migrate", g.name, "--to", g.destination)
	if err != nil || r.Code == 0 || !strings.Contains(r.Stderr, found[0].Reason) || freezes() != before {
		g.t.Fatalf("migrate: %+v, %v; want a refusal before the freeze for %v", r, err, found)
	}
	return found
}
