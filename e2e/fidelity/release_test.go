package fidelity

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// The target adapts the images to its host, here for a large reservation. Each agent that is restarted after the commit must still find those
// that were sent. The second prepares its restore in another way than the first.
func TestAdaptedImagesAreRestoredAgain(t *testing.T) {
	for _, mode := range []string{"stopcopy", "precopy"} {
		t.Run(mode, func(t *testing.T) {
			g := newGuest(t)
			g.start("large_reservation")
			runUntil := func(what string, done func() bool) {
				harness.Check(t, harness.Poll(t.Context(), what, 2*time.Minute, func() error {
					if done() {
						return nil
					}
					return errors.Join(errors.New("not yet"), c.Lab.Start(g.destination)) // Start does nothing while an agent runs, or is still dying
				}))
			}
			releasing := failpoint.Journal("target", "releasing").Before()
			first, moved := g.trap(g.destination, releasing, failpoint.Kill), make(chan error, 1)
			go func() {
				_, err := c.Must(t.Context(), "migrate", g.name, "--to", g.destination, "--mode", mode)
				moved <- err
			}()
			harness.Check(t, first.Wait(t.Context()))
			harness.Check(t, first.Release())
			second := g.trap(g.destination, releasing, failpoint.Kill)
			runUntil("the second kill", second.Reached)
			harness.Check(t, second.Release())
			runUntil("the end of the migration", func() bool { return len(moved) > 0 })
			harness.Check(t, <-moved)
			g.finish("large_reservation")
		})
	}
}

func TestReleaseThatIsGivenUpLeavesNoImages(t *testing.T) {
	g := newGuest(t)
	ct, err := c.Container(t.Context(), g.name)
	harness.Check(t, err)
	trap, moved := g.trap(g.destination, failpoint.Journal("target", "releasing").Before(), failpoint.Hold), make(chan error, 1)
	go func() {
		_, err := c.Must(t.Context(), "migrate", g.name, "--to", g.destination)
		moved <- err
	}()
	harness.Check(t, trap.Wait(t.Context()))
	_, err = c.Lab.Exec(t.Context(), g.destination, "ip", "link", "del", "vz"+ct.CTID)
	harness.Check(t, errors.Join(err, trap.Release()))
	if err := <-moved; err == nil || !strings.Contains(err.Error(), "is done, but not live") {
		t.Fatalf("a move without its device: %v", err)
	}
	harness.Check(t, harness.Poll(t.Context(), "the cleanup", 20*time.Second, func() error { return c.Residue(g.destination, ct.CTID) }))
}
