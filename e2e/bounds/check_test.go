package bounds

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/multiply"
	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// evacuates wants n1 emptied: of a neighbour live, and of the guest by its fallback, for a reason.
func evacuates(t *testing.T, ctx context.Context, reason string) {
	t.Helper()
	c.Run(t, ctx, "create", "neighbour", "--ostemplate", "busybox", "--on", "n1", "--start")
	defer c.Run(t, ctx, "destroy", "neighbour", "--force")
	var job cluster.Maintenance
	harness.Check(t, c.JSON(ctx, &job, "evacuate", "n1", "--fallback", "stop"))
	defer c.Run(t, ctx, "restore", "n1", "--skip")
	for _, mv := range job.Moves {
		stopped := mv.Fallback == cluster.FallbackStop && strings.Contains(mv.Reason, reason)
		if !mv.Committed || len(mv.Tried) > 0 || stopped != (mv.Name == "guest") {
			t.Errorf("%+v", mv)
		}
	}
	if len(job.Moves) != 2 {
		t.Errorf("moves: %+v", job.Moves)
	}
}

func TestManyDescriptorsDoNotPreventAnEvacuation(t *testing.T) {
	ctx, _ := guest(t)
	harness.Check(t, multiply.Make(ctx, c, "guest", "descriptors", 400000))
	evacuates(t, ctx, "descriptors")
}

func TestManyMountsAreRefusedBeforeTheFreeze(t *testing.T) {
	ctx, _ := guest(t)
	harness.Check(t, multiply.Make(ctx, c, "guest", "mounts", 10000))
	for _, order := range []string{"migrate guest --rehearse", "suspend guest", "snapshot create guest s --memory"} {
		r := <-begin(ctx, strings.Fields(order)...)
		if said := r.Stdout + r.Stderr; r.Code == 0 || !strings.Contains(said, "mounts in one namespace") || strings.Contains(said, ": switch") {
			t.Errorf("%s: %+v", order, r)
		}
	}
}

// However many ask, the agent has one look under way, and a stuck one gets no successor.
func TestStuckCheckIsABlocker(t *testing.T) {
	ctx, ct := guest(t)
	s := stickProc(t, ctx, ct, "timers")
	var others []<-chan harness.Result
	for range 5 {
		others = append(others, begin(ctx, "check", "guest"))
	}
	if found := blockers(t, ctx); len(found) != 1 || found[0].Code != "slow-check" {
		t.Errorf("blockers: %+v", found)
	}
	for _, other := range others {
		<-other
	}
	r := <-begin(ctx, "evacuate", "n1", "--plan", "--fallback", "guest=leave")
	if !strings.Contains(r.Stdout, "could not be checked") {
		t.Errorf("the plan: %+v", r)
	}
	if n := atFIFOs(t); n < 1 || n > 2 { // the second is of the watch beside the look
		t.Errorf("%d threads are stuck", n)
	}
	s.release()
	if found := blockers(t, ctx); len(found) > 0 {
		t.Errorf("afterwards: %+v", found)
	}
}

func TestStuckCheckRefusesASuspension(t *testing.T) {
	ctx, ct := guest(t)
	stickProc(t, ctx, ct, "timers")
	limit, begun := time.Duration(limittest.Value(t, "time of a check before a dump")), time.Now()
	if r := <-begin(ctx, "suspend", "guest"); r.Code == 0 || !strings.Contains(r.Stderr, fmt.Sprint("could not be checked within ", limit)) || time.Since(begun) < limit {
		t.Errorf("after %v: %+v", time.Since(begun), r)
	}
}

// The guest is within all limits, and its check takes seconds.
func TestCheckEnds(t *testing.T) {
	for _, with := range []string{"its request", "the container"} {
		t.Run(with, func(t *testing.T) {
			ctx, _ := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", "descriptors", int(limittest.Value(t, "shared descriptors")*9/10)))
			used := func() time.Duration {
				d, err := c.AgentCPU("n1")
				harness.Check(t, err)
				return d
			}
			before := used()
			blockers(t, ctx)
			whole := used() - before

			request, leave := context.WithCancel(ctx)
			defer leave()
			before = used()
			result := begin(request, "check", "guest")
			harness.Await(t, ctx, "the check's beginning", func() error {
				if used()-before < whole/20 {
					return errors.New("the agent is idle")
				}
				return nil
			})
			if with == "the container" {
				c.Run(t, ctx, "destroy", "guest", "--force")
			} else {
				leave()
			}
			<-result
			before = used()
			harness.Check(t, harness.Pause(ctx, 3*time.Second))
			if after := used() - before; after > whole/10 {
				t.Errorf("the agent has gone on for %v; a whole check takes %v", after, whole)
			}
		})
	}
}

// That agent has neither limits nor an end.
func TestSlowCheckOfAReleasedAgent(t *testing.T) {
	release, err := exec.Command("../../scripts/release.sh", "8d99bff0").Output()
	harness.Check(t, err)
	current := c.Host(t, "n1").Daemons[0]
	old := current
	old.Argv = slices.Concat([]string{filepath.Join(strings.TrimSpace(string(release)), "bin/vznode")}, current.Argv[1:])
	replace := func(d lab.Daemon) {
		c.Replace(t, "n1", d)
		harness.Check(t, c.Lab.WaitReady(harness.Context(t, time.Minute)))
	}
	replace(old)
	defer replace(current)
	ctx, ct := guest(t)
	c.Run(t, ctx, "exec", "guest", "--", "mkdir", "/dev/shm/directory")
	s := stickFile(t, ct, "/dev/shm/directory")
	defer s.release()
	evacuates(t, ctx, "could not be checked")
}
