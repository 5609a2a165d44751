package guests

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is not in:\n%s", part, text)
		}
	}
}

// checkedMove moves the guest, and returns the migration with the command's exit code.
func (g *guest) checkedMove(t *testing.T, args ...string) (cluster.Migration, int) {
	t.Helper()
	r, err := c.CLI(t.Context(), append([]string{"-j", "migrate", g.name, "--to", g.destination}, args...)...)
	harness.Check(t, err)
	var doc struct {
		cluster.Migration
		Details *cluster.Migration `json:"details"`
	}
	harness.Check(t, json.Unmarshal([]byte(r.Stdout), &doc))
	if doc.Details != nil {
		doc.Migration = *doc.Details
	}
	if doc.Phase != cluster.PhaseDone {
		t.Fatalf("%+v", r)
	}
	g.node, g.destination = g.destination, g.node
	return doc.Migration, r.Code
}

func (g *guest) wantHealth(t *testing.T, state cluster.HealthState, detail string, exit int, args ...string) {
	t.Helper()
	if m, code := g.checkedMove(t, args...); m.Health.State != state || !strings.Contains(m.Health.Detail, detail) || code != exit {
		t.Fatalf("%+v and exit code %d, want %s with %q and %d", m.Health, code, state, detail, exit)
	}
}

func findings(t *testing.T) string {
	t.Helper()
	r, err := c.CLI(t.Context(), "verify")
	harness.Check(t, err)
	return r.Stdout + r.Stderr
}

// A file gets another inode number on each host, so this succeeds only where the guest was when noteInode ran.
const (
	noteInode = "touch /marker; stat -c %i /marker > /inode"
	sameInode = `test "$(stat -c %i /marker)" = "$(cat /inode)"`
)

func TestHealthCheck(t *testing.T) {
	t.Run("evacuation", func(t *testing.T) {
		for range 2 {
			create(t, "busybox", "n1", "--health-check", sameInode+" || { echo lost >&2; exit 3; }", "--health-wait", "2s").sh(t, noteInode)
		}
		left := func() int { return len(strings.Fields(must(t, "list", "--node", "n1", "-H", "-o", "ctid"))) }
		must(t, "evacuate", "n1", "--parallel", "1", "--detach")
		defer must(t, "restore", "n1", "--skip")
		poll(t, "the pause", func() error {
			if jobs := must(t, "job", "list"); !strings.Contains(jobs, "'evacuate n1 --resume'") || strings.Contains(jobs, "migration/") {
				return fmt.Errorf("%s", jobs)
			}
			return nil
		})
		if n := left(); n != 1 {
			t.Fatalf("%d containers are left", n)
		}
		contains(t, findings(t), cluster.CodeUnhealthyAfterMove, `status 3: "lost"`)
		contains(t, must(t, "events"), "unhealthy-after-move on n", "paused: evacuate n1")
		r, err := c.CLI(t.Context(), "evacuate", "n1", "--resume")
		if harness.Check(t, err); r.Code != 8 || left() != 0 {
			t.Fatalf("%+v", r)
		}
		contains(t, r.Stdout, "node n1 is drained", "was healthy on n1")
	})

	t.Run("processes", func(t *testing.T) {
		const none = "! ps | grep '[s]leep 999'"
		g := create(t, "busybox", "n1", "--health-check", "setsid sleep 9991 & (sleep 9992 &); yes & echo ok")
		g.wantHealth(t, cluster.HealthPassed, "", 0)
		g.sh(t, none)

		// It hangs once, and its agent is killed meanwhile.
		must(t, "set", g.name, "--health-check", sameInode+" || ! mkdir /once || sleep 9993")
		g.sh(t, noteInode)
		must(t, "migrate", g.name, "--to", "n1", "--detach")
		poll(t, "the move", func() error { // an open exec session would make it fail
			if got := must(t, "list", "--node", "n1", "-H", "-o", "name"); !slices.Contains(strings.Fields(got), g.name) {
				return fmt.Errorf("%s", got)
			}
			return nil
		})
		g.node, g.destination = "n1", "n2"
		g.until(t, "ps | grep '[s]leep 9993'")
		harness.Check(t, c.Lab.KillNow("n1"))
		harness.Check(t, c.Lab.Start("n1"))
		poll(t, "the result", func() error {
			if got := must(t, "history", g.name, "-H", "-o", "health"); strings.Count(got, "healthy") != 2 || strings.Contains(got, "unhealthy") {
				return fmt.Errorf("%s", got)
			}
			return nil
		})
		g.until(t, none)

		must(t, "set", g.name, "--health-check", "sleep 9994 & sleep 9995")
		g.wantHealth(t, cluster.HealthFailedBefore, "did not end within 10s", 0)
		g.sh(t, none)
	})

	t.Run("memory", func(t *testing.T) {
		const hog = `awk 'BEGIN { s = "x"; for (i = 0; i < 20; i++) s = s s; for (i = 0; i < %d; i++) a[i] = s i; system("%s") }'`
		g := create(t, "busybox", "n1", "--ram", "64M", "--health-check", fmt.Sprintf(hog, 20, "true"))
		g.sh(t, "setsid "+fmt.Sprintf(hog, 45, "touch /grown; sleep 9996")+" </dev/null >/dev/null 2>&1 &")
		g.until(t, "test -e /grown")
		g.wantHealth(t, cluster.HealthFailedBefore, "status 137", 0)
		g.sh(t, "pidof awk")
		must(t, "set", g.name, "--ram", "53M") // it uses 47 MiB, and a check wants 8
		g.wantHealth(t, cluster.HealthUnknown, "too little memory", 0)
		g.sh(t, "pidof awk")
	})

	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			g := create(t, release, "n1", "--health-wait", "3s")
			g.booted(t)
			g.sh(t, noteInode+"; echo 'while "+sameInode+"; do sleep 0.2; done; exit $1' > /ends")
			g.sh(t, "for code in 0 1; do systemd-run --unit ends$code -p Restart=always -p RestartSec=600 sh /ends $code; done")
			g.wantHealth(t, cluster.HealthFailed, `1 unit(s) newly failed: "ends1.service"`, 8)
			g.sh(t, "systemctl stop ends1; systemctl reset-failed")
			g.wantHealth(t, cluster.HealthPassed, "", 0)
			g.sh(t, noteInode+"; echo 'while "+sameInode+"; do sleep 0.2; done; exit 1' > /fragile; systemd-run --unit fragile sh /fragile")
			g.wantHealth(t, cluster.HealthFailed, `1 unit(s) newly failed: "fragile.service"`, 8)
			g.wantHealth(t, cluster.HealthPassed, "fragile.service", 0, "--mode", "stopcopy")
			contains(t, findings(t), "fragile.service", "--health-check auto")
			must(t, "set", g.name, "--health-check", "auto", "--health-wait", "1m")
			if found := findings(t); strings.Contains(found, cluster.CodeUnhealthyAfterMove) {
				t.Fatal(found)
			}
			g.wantHealth(t, cluster.HealthPassed, "", 0, "--mode", "restart")
			must(t, "set", g.name, "--health-check", "none")
			g.wantHealth(t, "", "", 0)
		})
	}
}
