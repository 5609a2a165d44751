package fidelity

import (
	"errors"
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
