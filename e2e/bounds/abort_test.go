package bounds

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/multiply"
	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// holdBeforeFreeze has n1 wait just before it freezes a container. reached waits for that, and returns what lets it go on.
func holdBeforeFreeze(t *testing.T, ctx context.Context) (reached func() (release func())) {
	dir, err := c.Lab.RunPath("n1", trapDir)
	harness.Check(t, err)
	trap, err := failpoint.Dir(dir).Arm(failpoint.HostFreeze.Before(), "", 1, failpoint.Hold)
	harness.Check(t, err)
	return func() func() {
		harness.Check(t, trap.Wait(ctx))
		return func() { harness.Check(t, trap.Release()) }
	}
}

// runs waits until no process of the guest is frozen or traced.
func runs(ctx context.Context, ct cluster.Container, limit time.Duration) error {
	return harness.Poll(ctx, "the thaw", limit, func() error {
		copies, err := c.KernelCopies(ct.CTID)
		if err != nil || !slices.ContainsFunc(copies, func(k harness.Copy) bool { return k.Host == "n1" && !k.Frozen }) {
			return fmt.Errorf("copies: %+v, %v", copies, err)
		}
		pids, err := c.Processes("n1", ct.CTID)
		for _, pid := range pids {
			if status, _ := os.ReadFile("/proc/" + pid + "/status"); len(status) > 0 && !strings.Contains(string(status), "TracerPid:\t0\n") {
				return fmt.Errorf("process %s is traced", pid)
			}
		}
		return err
	})
}

// The call that hangs returns only when the guest has been seen to run.
func TestAbortThaws(t *testing.T) {
	type stick func(*testing.T, context.Context, cluster.Container) stuck
	proc := func(name string) stick {
		return func(t *testing.T, ctx context.Context, ct cluster.Container) stuck {
			return stickProc(t, ctx, ct, name)
		}
	}
	file := func(name string) stick {
		return func(t *testing.T, _ context.Context, ct cluster.Container) stuck {
			pids, err := c.Processes("n1", ct.CTID)
			harness.Check(t, err)
			if !strings.HasSuffix(name, "/") { // the last round has to read it
				harness.Check(t, os.WriteFile("/proc/"+pids[0]+"/root"+name, []byte("changed"), 0))
			}
			return stickFile(t, ct, name)
		}
	}
	const migrate, cancelMigration, cancelTask = "migrate guest --to n2", "migrate guest --cancel --detach", "cancel guest"
	const neverSafe = "CRIU beside a thread that seems to run its call" // only the last step ends it
	for _, tc := range []struct {
		name, order, abort string
		stick              stick
	}{
		{"memory tracker", migrate, cancelMigration, proc("pagemap")},
		{"memory tracker and max-downtime", migrate + " --max-downtime 5s", "", proc("pagemap")},
		{"reading of a tmpfs", migrate, cancelMigration, file("/dev/shm/directory/")},
		{"look at the frozen processes", migrate, cancelMigration, proc("status")},
		{"last files of a migration", migrate, cancelMigration, file("/file")},
		{"last files of a backup", "backup guest --output " + filepath.Join(t.TempDir(), "backup"), cancelTask, file("/file")},
		{"last files of a snapshot with memory", "snapshot create guest s --memory", cancelTask, file("/file")},
		{"CRIU outside the processes", "suspend guest", cancelTask, proc("smaps")},
		{"CRIU in a process", "suspend guest", cancelTask, proc("loginuid")},
		{neverSafe, "suspend guest", cancelTask, proc("smaps")},
		{"reading of a suspension", "suspend guest", cancelTask, file("/dev/shm/directory/")},
	} {
		t.Run(tc.name, func(t *testing.T) {
			ctx, ct := guest(t)
			harness.Check(t, c.Memcheck(ctx, "guest", 8))
			c.Run(t, ctx, "exec", "guest", "--", "sh", "-c", "mkdir /dev/shm/directory; echo >/file")
			if tc.name == neverSafe {
				harness.Check(t, multiply.Make(ctx, c, "guest", "blocked_signals", 1))
			}
			reached := holdBeforeFreeze(t, ctx)
			result := begin(ctx, strings.Fields(tc.order)...)
			goOn := reached()
			s := tc.stick(t, ctx, ct)
			goOn()
			s.await(t, ctx)
			limit := time.Duration(limittest.Value(t, "time from an abort to the thaw"))
			var aborted <-chan harness.Result
			if tc.abort == "" {
				limit += 5 * time.Second
			} else {
				aborted = begin(ctx, strings.Fields(tc.abort)...)
			}
			begun := time.Now()
			if err := runs(ctx, ct, limit); err != nil {
				t.Error(err)
			}
			t.Logf("it ran after %v", time.Since(begun))
			s.release()
			if r := <-result; r.Code == 0 {
				t.Errorf("%s has succeeded: %s", tc.order, r.Stdout)
			}
			if aborted != nil {
				<-aborted
			}
			c.Run(t, ctx, "migrate", "guest", "--to", "n2")
			_, err := c.AskMemcheck(ctx, "guest")
			harness.Check(t, err)
		})
	}
}

// The container has not been frozen. Nothing dumps it or tracks its memory anew while the tracker may go on.
func TestAbortLeavesAStuckTrackerBehind(t *testing.T) {
	ctx, ct := guest(t)
	harness.Check(t, c.Memcheck(ctx, "guest", 8))
	s := stickProc(t, ctx, ct, "pagemap")
	result := begin(ctx, "migrate", "guest", "--to", "n2")
	s.await(t, ctx)
	c.Run(t, ctx, "migrate", "guest", "--cancel", "--detach")
	harness.Check(t, harness.Poll(ctx, "the end of the migration", 20*time.Second, func() error {
		now, err := c.Container(ctx, "guest")
		if err == nil && now.Migration != "" {
			err = fmt.Errorf("migration %s has the container", now.Migration)
		}
		return err
	}))
	if r := <-result; r.Code == 0 {
		t.Errorf("the migration has succeeded: %s", r.Stdout)
	}
	if found := blockers(t, ctx); len(found) != 1 || found[0].Code != "slow-check" {
		t.Errorf("blockers: %+v", found)
	}
	s.release()
	c.Run(t, ctx, "migrate", "guest", "--to", "n2")
	_, err := c.AskMemcheck(ctx, "guest")
	harness.Check(t, err)
}
