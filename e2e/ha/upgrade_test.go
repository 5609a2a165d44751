package ha

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// An agent is replaced by another binary and killed, its guard is killed, and no container notices.
func TestUpgrade(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	online(t, ctx)
	ledgers := []*ledger{newLedger(t, ctx, "local", "n3", false), newLedger(t, ctx, "shared", "n3", true)}
	host := c.Host(t, "n3")
	bin, err := harness.BinDir()
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(filepath.Join(bin, "vznode"))
	if err != nil {
		t.Fatal(err)
	}
	newer := filepath.Join(t.TempDir(), "vznode")
	if err := os.WriteFile(newer, program, 0o755); err != nil {
		t.Fatal(err)
	}
	d := host.Daemons[0]
	d.Argv = append([]string{newer}, d.Argv[1:]...)
	for _, sig := range []unix.Signal{unix.SIGTERM, unix.SIGKILL} {
		if err := errors.Join(c.Lab.SetDaemons("n3", d), c.Lab.Kill("n3", lab.RoleNode, sig), c.Lab.Start("n3")); err != nil {
			t.Fatal(err)
		}
		online(t, ctx)
	}
	was := guardPid(t, ctx, "n3")
	if out, err := c.Lab.Exec(ctx, "n3", "kill", "-9", strconv.Itoa(was)); err != nil {
		t.Fatalf("kill the guard: %v %s", err, out)
	}
	harness.Await(t, ctx, "another guard", func() error {
		if now := guardPid(t, ctx, "n3"); now == 0 || now == was {
			return fmt.Errorf("there is %d", now)
		}
		return nil
	})
	for _, l := range ledgers {
		l.goesOn(t, ctx)
		all := l.check(t)
		longest, _ := gap(all)
		t.Logf("%s: %d lines, the longest gap %v", l.name, len(all), longest)
		if last := all[len(all)-1]; last.epoch != 1 {
			t.Errorf("%s was started anew: %+v", l.name, last)
		}
	}
	// The binary goes with the test.
	if err := errors.Join(c.Lab.SetDaemons("n3", host.Daemons...), c.Lab.Kill("n3", lab.RoleNode, unix.SIGTERM), c.Lab.Start("n3")); err != nil {
		t.Fatal(err)
	}
	online(t, ctx)
}

// guardPid finds the guard in a host's own process table; 0: there is none.
func guardPid(t *testing.T, ctx context.Context, host string) int {
	t.Helper()
	out, err := c.Lab.Exec(ctx, host, "sh", "-c", `for p in /proc/[0-9]*; do tr '\0' ' ' <$p/cmdline 2>/dev/null | grep -q '^[^ ]* guard ' && echo ${p#/proc/}; done; true`)
	if err != nil {
		t.Fatalf("look for the guard: %v %s", err, out)
	}
	pid, _ := strconv.Atoi(strings.TrimSpace(string(out)))
	return pid
}
