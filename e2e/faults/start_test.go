//go:build failpoints

package faults

import (
	"context"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// TestOneCopyWaitsForTheStart: a container has a task in its cgroups before it runs. Tests that took that for a running copy went on too early, and
// their next command was refused now and then.
func TestOneCopyWaitsForTheStart(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if _, err := c.Redis(ctx, "slow", "10.77.1.39", "n1", 0, "--diskspace", "300M"); err != nil {
		t.Fatal(err)
	}
	destroyAfter(t, "slow")
	dir, err := traps("n1")
	if err != nil {
		t.Fatal(err)
	}
	starting, err := dir.Arm(failpoint.HostRun.Before(), "", 1, failpoint.Pause+" 2s")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Must(ctx, "stop", "slow"); err != nil {
		t.Fatal(err)
	}
	started := make(chan error, 1)
	go func() {
		_, err := c.Must(ctx, "start", "slow")
		started <- err
	}()
	if err := starting.Wait(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.OneCopy(ctx, "slow", 30*time.Second); err != nil {
		t.Error(err)
	}
	if _, err := c.Must(ctx, "exec", "slow", "--", "true"); err != nil {
		t.Error(err)
	}
	if err := <-started; err != nil {
		t.Error(err)
	}
}
