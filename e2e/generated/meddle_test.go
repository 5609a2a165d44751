package generated

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// TestMeddling has programs run, and be changed by another process, between the dump ahead or the early dump, and the freeze.
func TestMeddling(t *testing.T) {
	for seed := *first; seed < *first+*meddled; seed++ {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			result, why := tryWith(t, fmt.Sprint(seed, " meddle"), guest.travelMeddled)
			report(t, result, why)
		})
	}
}

// meanwhile is when nothing but the last dump is left to do.
func meanwhile() failpoint.Point {
	if os.Getenv("VZCLUSTER_STANDBY") == "1" {
		return failpoint.Step("host.twins-resume").After()
	}
	return failpoint.Journal("source", "freezing").Before()
}

func (g guest) travelMeddled() (outcome, string) {
	ct, err := c.Container(g.t.Context(), g.name)
	harness.Check(g.t, err)
	dir, err := c.Lab.RunPath("n1", trapDir)
	harness.Check(g.t, err)
	trap, err := failpoint.Dir(dir).Arm(meanwhile(), ct.CTID, 1, failpoint.Hold)
	harness.Check(g.t, err)
	file := func(name string) string { return c.Lab.DiskPath("n1", "private/"+ct.CTID+"/g/"+name) } // nobody may enter by then
	done := make(chan error, 1)
	go func() {
		defer trap.Release()
		err := trap.Wait(g.t.Context())
		if err == nil {
			err = os.WriteFile(file("meddle"), nil, 0o644)
		}
		if err == nil {
			err = harness.Poll(g.t.Context(), "the changes", time.Minute, func() error { _, err := os.Stat(file("meddled")); return err })
		}
		done <- err
	}()
	result, why := g.travel([][]string{{"--to", "n2", "--mode", "precopy"}})
	if trap.Reached() || result == moved {
		harness.Check(g.t, <-done)
	}
	return result, why
}
