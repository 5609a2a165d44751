//go:build amd64

package ha

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/internal/wallclock"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// The wall clock of a host is set an hour forth and two back, each for longer than a lease, and nothing happens but that verify says so.
func TestWallClock(t *testing.T) {
	ctx := harness.Context(t, 3*time.Minute)
	online(t, ctx)
	l := newLedger(t, ctx, "clock", "n4", true)
	host := c.Host(t, "n4")
	offset := filepath.Join(t.TempDir(), "offset")
	set := func(d time.Duration) {
		if err := os.WriteFile(offset, []byte(strconv.Itoa(int(d.Seconds()))), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	run := func(d lab.Daemon) {
		c.Replace(t, "n4", d)
		online(t, ctx)
	}
	set(0)
	d := host.Daemons[0]
	argv, err := wallclock.Argv(offset, d.Argv)
	harness.Check(t, err)
	d.Argv = argv
	run(d)
	for _, off := range []time.Duration{time.Hour, -time.Hour} {
		set(off)
		c.Run(t, ctx, "set", l.name, "--cpuunits", strconv.Itoa(2000+int(off.Minutes())))
		harness.Await(t, ctx, "the agent lives in another hour", func() error { return logged(c.Lab.LogPath("n4", lab.RoleNode), l.ctid, time.Now().Add(off)) })
		for end := uptime() + 17*time.Second; uptime() < end; time.Sleep(200 * time.Millisecond) {
			copies, err := c.KernelCopies(l.ctid)
			if err != nil || len(copies) != 1 || copies[0].Frozen || copies[0].Host != "n4" {
				t.Fatalf("with the clock set by %v: %v, %v", off, copies, err)
			}
		}
		if do := verify(t, ctx)["clock-drift node n4"]; do == "" {
			t.Errorf("verify does not say that the clock is off by %v", off)
		}
		online(t, ctx)
	}
	run(host.Daemons[0])
	l.goesOn(t, ctx)
	all := l.check(t)
	if last := all[len(all)-1]; last.epoch != 1 {
		t.Errorf("it was started anew: %+v", last)
	}
	longest, _ := gap(all)
	t.Logf("%d lines, the longest gap %v", len(all), longest)
}

// logged looks for an order of a container that the agent did at about a time by its own clock.
func logged(file, ctid string, at time.Time) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(b)) {
		stamp, ok := strings.CutPrefix(line, "time=")
		if !ok || !strings.Contains(line, "request done") || !strings.Contains(line, "ctid="+ctid+" request=apply") {
			continue
		}
		stamp, _, _ = strings.Cut(stamp, " ")
		if when, err := time.Parse(time.RFC3339Nano, stamp); err == nil && when.Sub(at).Abs() < 10*time.Minute {
			return nil
		}
	}
	return fmt.Errorf("no order at about %v", at)
}
