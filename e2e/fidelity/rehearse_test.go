package fidelity

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

func (g *guest) says(out string, parts ...string) {
	g.t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			g.t.Fatalf("no %q in:\n%s", part, out)
		}
	}
}

func TestRehearsal(t *testing.T) {
	g, blocked := newGuest(t), newGuest(t)
	blocked.sh("ip link add own type veth")
	const identity = "cat /proc/$(pidof sleep)/stat | cut -d' ' -f1,22; stat -c %i /bin/sh"
	g.sh("setsid sleep 9999 </dev/null >/dev/null 2>&1 & until pidof sleep; do :; done")
	before := g.sh(identity)

	g.says(g.must("migrate", g.name, "--rehearse"), "would have moved", "ms of downtime it is still running on n1")
	blocked.refused("rehearsal", "--rehearse")
	out := g.fails("evacuate", "n1", "--rehearse", "--fallback", "restart")
	t.Log(out)
	g.says(out, "1 would move, 0 failed, 0 blocked, 1 not rehearsed", "it would be restarted", "ms ")
	blocked.sh("ip link del own") // a restart would have removed it
	out = g.must("evacuate", "n1", "--rehearse")
	g.says(out, "2 would move")
	g.says(g.must("evacuate", "n1", "--rehearse", "--monitor"), "2 would move")
	g.says(g.fails("evacuate", "n1", "--monitor"), "evacuate n1 --rehearse --monitor")

	var n1 cluster.Node
	if err := c.JSON(t.Context(), &n1, "node", "show", "n1"); err != nil || n1.Cordoned || n1.Maintenance.State != "" || strings.Contains(out, "power off") {
		t.Errorf("n1 is %+v, %v, after:\n%s", n1.Maintenance, err, out)
	}
	if history := g.must("history", g.name, "-H", "-o", "phase"); strings.Join(strings.Fields(history), " ") != "rehearsed rehearsed rehearsed" {
		t.Errorf("history: %s", history)
	}
	if after := g.sh(identity); after != before {
		t.Errorf("%q has become %q", before, after)
	}
	g.migrate()
}

// CRIU is made to fail by taking an open file from the target.
func TestFailureOfCRIUIsRemembered(t *testing.T) {
	g := newGuest(t)
	breakRestore := func() {
		t.Helper()
		g.sh(": >/held; setsid sleep 9999 3</held </dev/null >/dev/null 2>&1 &")
		trap := g.trap(g.destination, failpoint.TargetRestore.Before(), failpoint.Hold)
		var begun struct{ ID string }
		if err := c.JSON(t.Context(), &begun, "migrate", g.name, "--to", g.destination, "--detach", "--standby=false"); err != nil {
			t.Fatal(err)
		}
		if err := trap.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		out, err := c.Lab.Exec(t.Context(), g.destination, "sh", "-c", "find /vz/ -name held -delete")
		if err := errors.Join(err, trap.Release()); err != nil {
			t.Fatal(err, string(out))
		}
		g.says(g.fails("job", "wait", "migration/"+begun.ID), "criu restore")
		if found := g.check(g.name); len(found) != 1 || found[0].Code != cluster.BlockerUncarried {
			t.Fatalf("check: %v", found)
		}
	}
	forgotten := func(when string) {
		t.Helper()
		if err := harness.Poll(t.Context(), "no blocker "+when, time.Minute, func() error {
			if _, err := c.Must(t.Context(), "exec", g.name, "--", "true"); err != nil {
				return err
			}
			_, err := c.Must(t.Context(), "check", g.name)
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	g.abort()
	forgotten("after a host's failure")

	breakRestore()
	g.says(g.must("show", g.name), "failed after the freeze")
	g.says(g.fails("evacuate", "n1", "--plan"), "failed after the freeze")
	_, _ = c.CLI(t.Context(), "exec", g.name, "--", "reboot") // it may be killed before it returns
	forgotten("after a reboot from inside")

	breakRestore()
	g.migrate()
	forgotten("after a success")
}
