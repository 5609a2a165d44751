package fidelity

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

func TestHugePagesAreNotForced(t *testing.T) {
	cases := []string{"thp_disabled", "no_huge_page_advice"}
	g := newGuest(t)
	g.start(cases...)
	g.migrate()
	g.finish(cases...)
}

func TestFreedMemoryIsNotChargedAgain(t *testing.T) {
	for name, carry := range map[string]func(*guest){
		"precopy":  func(g *guest) { g.migrate("--standby=false") },
		"twins":    func(g *guest) { g.migrate("--standby") },
		"stopcopy": func(g *guest) { g.migrate("--mode", "stopcopy") },
		"suspend":  func(g *guest) { g.must("suspend", g.name); g.must("resume", g.name) },
	} {
		t.Run(name, func(t *testing.T) {
			g := newGuest(t, "--ram", "512M")
			g.start("lazily_freed")
			carry(g)
			g.finish("lazily_freed")
		})
	}
}

func TestSharingThatWouldBeLost(t *testing.T) {
	g := newGuest(t, "--ram", "512M")
	g.start("shared_among_siblings")
	if out := g.fails("migrate", g.name, "--to", g.destination); !strings.Contains(out, "copy-on-write") || !strings.Contains(out, "cannot be moved live") {
		t.Fatal(out)
	}
	g.must("set", g.name, "--ram", "1G")
	g.migrate()
	g.finish("shared_among_siblings")
}

// The target never votes. The source gives up at the limit, long before the masters would, and nothing is harmed.
func TestDowntimeDeadline(t *testing.T) {
	g := newGuest(t)
	g.start("poll_forever", "sleep")
	dir, err := c.Lab.RunPath(g.destination, trapDir)
	if err != nil {
		t.Fatal(err)
	}
	trap, err := failpoint.Dir(dir).Arm(failpoint.TargetRestore.After(), "", 1, failpoint.Hold)
	if err != nil {
		t.Fatal(err)
	}
	g.must("migrate", g.name, "--to", g.destination, "--max-downtime", "5s", "--detach")
	err = harness.Poll(t.Context(), "the abort", 40*time.Second, func() error {
		if out := g.must("migrations", "-a"); !strings.Contains(out, "the downtime reached its limit of 5s") {
			return errors.New(out)
		}
		return nil
	})
	if err = errors.Join(err, trap.Release()); err != nil {
		t.Fatal(err)
	}
	if node, err := c.OneCopy(t.Context(), g.name, time.Minute); err != nil || node != g.node {
		t.Fatal(node, err)
	}
	g.finish("poll_forever", "sleep")
}
