package real

import (
	"context"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestMemoryArrivesAsItWas moves a program that knows what has to be in each word of its memory, while it writes, forks, and moves its mappings: with
// whatever it is busy when it is frozen, and also when it runs again and its memory is still being completed.
func TestMemoryArrivesAsItWas(t *testing.T) {
	for _, tt := range []struct {
		name string
		with []string
		to   []string
	}{
		{"memory", nil, []string{"n2", "n3", "n1", "n2"}},
		{"systemv", []string{"sysv"}, []string{"n2", "n1"}}, // CRIU dumps all of the container in another way then
	} {
		t.Run(tt.name, func(t *testing.T) {
			ctx := harness.Context(t, 3*time.Minute)
			c.Run(t, ctx, "create", tt.name, "--ostemplate", "busybox", "--ram", "400M", "--on", "n1", "--start")
			t.Cleanup(func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				if _, err := c.Must(ctx, "destroy", tt.name, "--force", "--yes"); err != nil {
					t.Errorf("destroy after the test: %v", err)
				}
			})
			if err := c.Memcheck(ctx, tt.name, 64, tt.with...); err != nil {
				t.Fatal(err)
			}
			for _, to := range tt.to {
				c.Run(t, ctx, "migrate", tt.name, "--to", to)
				oneCopy(t, ctx, tt.name, 10*time.Second)
				said, err := c.AskMemcheck(ctx, tt.name)
				if err != nil {
					t.Fatalf("on %s: %v", to, err)
				}
				t.Logf("on %s: %s", to, said)
			}
		})
	}
}

// TestLargeSegmentsTravel: System V segments that the agent fills in CRIU's place arrive with their content, holes and size, attached or not.
func TestLargeSegmentsTravel(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	redis(t, ctx, "segments", "10.77.1.86", "n1", 1)
	create := fmt.Sprintf(`open R, "/dev/urandom";
		for $key (1, 2) {
			$id = shmget($key, (20 << 20) + 100, 01600) // die;
			for $at (0, 3 << 20, (15 << 20) + 100) { read R, $b, ($at ? 5 : 1) << 20; shmwrite $id, $b, $at, length $b or die }
		}
		syscall(%d, $id + 0, 0, 0); fork or sleep`, unix.SYS_SHMAT)
	c.Run(t, ctx, "exec", "segments", "--", "sh", "-c", `setsid -w perl -e "$0" </dev/null >/dev/null 2>&1`, create)
	describe := func() string { // key, size, users and resident bytes; then the content but for its holes, which reading would fill
		return c.Run(t, ctx, "exec", "segments", "--", "sh", "-c", `awk 'NR > 1 {print $1, $4, $7, $15}' /proc/sysvipc/shm; perl -e "$0" | md5sum`,
			`for $key (1, 2) { for $at (0, 3 << 20, (15 << 20) + 100) { shmread shmget($key, 0, 0), $b, $at, ($at ? 5 : 1) << 20 or die; print $b } }`)
	}
	before := describe()
	if !contains(before, "2 20971620 1 ") {
		t.Fatalf("no attached segment: %s", before)
	}
	for _, to := range []string{"n2", "n1"} {
		c.Run(t, ctx, "migrate", "segments", "--to", to)
		oneCopy(t, ctx, "segments", 10*time.Second)
		if after := describe(); after != before {
			t.Errorf("on %s:\n%swant:\n%s", to, after, before)
		}
	}
}

// TestForkedMemoryGoesOnce moves six processes that have 16 MiB in common, as those of a server that forks its workers do.
func TestForkedMemoryGoesOnce(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	redis(t, ctx, "forked", "10.77.1.85", "n1", 1)
	const workers = `open R, "/dev/urandom"; read R, $data, 16 << 20;
		sub save { open F, ">$_[0].new"; print F $data; close F; rename "$_[0].new", $_[0] }
		for $i (1..5) { fork or do { select undef, undef, undef, 0.1 until -e "moved"; save "after$i"; exit } }
		save "before"; sleep`
	c.Run(t, ctx, "exec", "forked", "--", "sh", "-c", `cd /srv; setsid perl -e "$0" </dev/null >/dev/null 2>&1 & until [ -e before ]; do sleep 0.1; done`, workers)
	var m cluster.Migration
	if err := c.JSON(ctx, &m, "migrate", "forked", "--to", "n2"); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d MiB of memory went over", m.Stats.MemoryBytes>>20)
	if m.Stats.MemoryBytes < 16<<20 || m.Stats.MemoryBytes > 32<<20 {
		t.Errorf("not once: %+v", m.Stats)
	}
	oneCopy(t, ctx, "forked", 10*time.Second)
	c.Run(t, ctx, "exec", "forked", "--", "sh", "-ec", `cd /srv; touch moved; for i in 1 2 3 4 5; do until [ -e after$i ]; do sleep 0.1; done; cmp before after$i; done`)
}
