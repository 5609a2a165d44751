//go:build failpoints

package faults

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// TestMemoryOfAnOldKernel moves a program that knows what has to be in each word of its memory between hosts that can't tell what has changed in it, as
// before Linux 6.7. It arrives as it was, and what another program has in memory without writing to it goes over while the container runs.
func TestMemoryOfAnOldKernel(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	const idle = 48 << 20
	if _, err := c.Must(ctx, "create", "memory", "--ostemplate", "busybox", "--ram", "400M", "--diskspace", "64M", "--on", "n1", "--start"); err != nil {
		t.Fatal(err)
	}
	destroyAfter(t, "memory")
	if err := c.Memcheck(ctx, "memory", 8); err != nil {
		t.Fatal(err)
	}
	hold := fmt.Sprintf(`x=$(tr "\0" x </dev/zero | head -c %d); touch /idle; while :; do sleep 1000; done`, idle)
	if _, err := c.Must(ctx, "exec", "memory", "--", "sh", "-c", "setsid sh -c '"+hold+"' </dev/null >/dev/null 2>&1 & while ! [ -e /idle ]; do sleep .1; done"); err != nil {
		t.Fatal(err)
	}
	from, to := "n1", "n2"
	for _, mode := range []string{cluster.ModePreCopy, cluster.ModePreCopy, cluster.ModePostCopy, cluster.ModePreCopy} {
		dir, err := traps(from)
		if err != nil {
			t.Fatal(err)
		}
		old, err := dir.Arm(failpoint.HostWatch.Before(), "", 1, failpoint.Fail)
		if err != nil {
			t.Fatal(err)
		}
		var m cluster.Migration
		if err := c.JSON(ctx, &m, "migrate", "memory", "--to", to, "--mode", mode); err != nil {
			t.Fatal(err)
		}
		said, err := c.AskMemcheck(ctx, "memory")
		if err != nil {
			t.Fatalf("on %s: %v", to, err)
		}
		s := m.Stats
		t.Logf("on %s by %s: %s, %d MiB of memory in %d rounds, %d KiB of it under the freeze, frozen %v (%v expected)", to, mode, said, s.MemoryBytes>>20, s.MemoryRounds,
			s.MemoryFinal>>10, s.Frozen, s.Expected)
		if !old.Reached() {
			t.Errorf("%s could tell what had changed", from)
		}
		if mode == cluster.ModePreCopy && s.MemoryRounds < 3 || s.MemoryFinal > idle/2 {
			t.Errorf("%d KiB of memory went over under the freeze, after %d rounds", s.MemoryFinal>>10, s.MemoryRounds)
		}
		from, to = to, from
	}
}
