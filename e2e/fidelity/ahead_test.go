package fidelity

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// Steps of the dump ahead, for each process while it is stopped.
const (
	aheadMend failpoint.Step = "host.ahead-mend"
	aheadDump failpoint.Step = "host.ahead-dump"
)

// newQuietGuest has no process but init.
func newQuietGuest(t *testing.T, args ...string) *guest {
	g := newGuest(t, args...)
	g.sh("until pidof httpd; do usleep 10000; done; sed -i /httpd/d /etc/inittab; kill -HUP 1; while killall httpd; do usleep 100000; done")
	return g
}

// gated is a guest with fixtures of testdata/sleepers.c.
type gated struct {
	*guest
	gate     string
	fixtures []string
}

func newGated(t *testing.T, fixtures ...string) gated {
	gate := t.TempDir()
	harness.Check(t, os.Chmod(gate, 0o777))
	g := gated{newQuietGuest(t, "--bind="+gate+":/gate,shared"), gate, fixtures}
	g.sh("for c in " + strings.Join(fixtures, " ") + "; do mkdir -p /cases/$c; cd /cases/$c; : >../$c.out; setsid cases $c </dev/null >>../$c.out 2>&1 & done")
	g.awaitAll("asleep")
	return g
}

func (g gated) awaitAll(word string) {
	g.t.Helper()
	harness.Await(g.t, g.t.Context(), "the fixtures", func() error {
		if told, _ := filepath.Glob(filepath.Join(g.gate, word+".*")); len(told) < len(g.fixtures) {
			return fmt.Errorf("%d of %d are %s", len(told), len(g.fixtures), word)
		}
		return nil
	})
}

func (g gated) open() {
	g.t.Helper()
	harness.Check(g.t, os.WriteFile(filepath.Join(g.gate, "open"), nil, 0o644))
	g.awaitAll("changed")
}

// migrateWith calls meanwhile when the source has come to a point and acted, and returns how the migration has ended.
func (g *guest) migrateWith(at failpoint.Point, action string, meanwhile func(), args ...string) harness.Result {
	return g.migrateAt(g.node, at, action, meanwhile, args...)
}

// migrateAt is migrateWith for a point of either node.
func (g *guest) migrateAt(node string, at failpoint.Point, action string, meanwhile func(), args ...string) harness.Result {
	trap := g.trap(node, at, action)
	defer trap.Release()
	ended := make(chan harness.Result, 1)
	go func() {
		r, err := c.CLI(g.t.Context(), append([]string{"migrate", g.name, "--to", g.destination}, args...)...)
		if err != nil {
			r = harness.Result{Code: -1, Stderr: err.Error()}
		}
		ended <- r
	}()
	harness.Await(g.t, g.t.Context(), string(at), func() error {
		if over := len(ended) > 0; !trap.Reached() {
			if over {
				g.t.Fatalf("the migration has ended before %s: %+v", at, <-ended)
			}
			return fmt.Errorf("%s has not come there", g.name)
		}
		return nil
	})
	meanwhile()
	harness.Check(g.t, trap.Release())
	return <-ended
}

// counts finds the source's lines with a number of processes.
func (g *guest) counts(message string) [][][]byte {
	log, err := os.ReadFile(c.Lab.LogPath(g.node, lab.RoleNode))
	harness.Check(g.t, err)
	return regexp.MustCompile(`msg="`+message+`" .*processes=(\d+)`).FindAllSubmatch(log, -1)
}

func (g *guest) lastCount(message string) int {
	all := g.counts(message)
	if len(all) == 0 {
		g.t.Fatalf("the log lacks %q", message)
	}
	n, _ := strconv.Atoi(string(all[len(all)-1][1]))
	return n
}

func sleeperFixtures(t *testing.T, prefixes ...string) (all []string) {
	source, err := os.ReadFile("testdata/sleepers.c")
	harness.Check(t, err)
	for _, m := range regexp.MustCompile(`(?m)^(FIXTURE|CHANGED)\((\w+)`).FindAllStringSubmatch(string(source), -1) {
		if m[1] == "CHANGED" {
			m[2] = "changed_" + m[2]
		}
		for _, prefix := range prefixes {
			if strings.HasPrefix(m[2], prefix) {
				all = append(all, m[2])
			}
		}
	}
	return all
}

func (g gated) migrateWithChanges() {
	if r := g.migrateWith(failpoint.Journal("source", "freezing").Before(), failpoint.Hold, g.open); r.Code != 0 {
		g.t.Fatalf("%+v", r)
	}
	g.finish(g.fixtures...)
}

func TestSleepersAreSkipped(t *testing.T) {
	g := newGated(t, sleeperFixtures(t, "kept_")...)
	g.migrateWithChanges()
	if n := g.lastCount("skipped under the freeze"); n != len(g.fixtures) {
		t.Errorf("%d processes were skipped, want %d", n, len(g.fixtures))
	}
}

// A target that does not take their images before the freeze gets complete ones.
func TestSleepersForAnOlderTarget(t *testing.T) {
	g := newGated(t, "kept_stateless_files", "kept_poll")
	without(t, "kept-sleepers")
	g.migrateWithChanges()
	if n := g.lastCount("skipped under the freeze"); n != len(g.fixtures) {
		t.Errorf("%d processes were skipped, want %d", n, len(g.fixtures))
	}
}

func TestSleepersAtARestartedTarget(t *testing.T) {
	g := newGated(t, "kept_stateless_files", "kept_poll")
	staged := g.trap(g.destination, failpoint.Journal("target", "staged").After(), failpoint.Kill)
	defer staged.Release()
	ctx, end := context.WithCancel(t.Context())
	var restarting sync.WaitGroup
	defer restarting.Wait()
	defer end()
	restarting.Go(func() {
		for range wait.Ticks(ctx, 100*time.Millisecond) {
			if staged.Reached() {
				_ = c.Lab.Start(g.destination) // else the migration fails
			}
		}
	})
	g.migrateWithChanges()
	if !staged.Reached() {
		t.Error("the target's agent was not killed")
	}
}

func TestChangedSleepersAreDumpedAgain(t *testing.T) {
	g := newGated(t, sleeperFixtures(t, "woken_", "changed_")...)
	g.migrateWithChanges()
	if n := g.lastCount("dumped ahead"); n < len(g.fixtures)-1 { // not the one with a timer
		t.Errorf("%d processes were dumped ahead, of %d fixtures", n, len(g.fixtures))
	}
}

func TestSignalsDuringTheDumpAhead(t *testing.T) { disturbDumpAhead(t, "signalled_meanwhile") }

func TestExecDuringTheDumpAhead(t *testing.T) { disturbDumpAhead(t, "exec_meanwhile") }

func disturbDumpAhead(t *testing.T, fixture string) {
	g := newGated(t, fixture)
	freezing := g.trap(g.node, failpoint.Journal("source", "freezing").Before(), failpoint.Hold)
	defer freezing.Release()
	go func() {
		_ = harness.Poll(t.Context(), "the signals", time.Minute, func() error {
			if told, _ := filepath.Glob(filepath.Join(g.gate, "signalled.*")); len(told) == 0 {
				return os.ErrNotExist
			}
			return nil
		}) // the fixture then says what is wrong
		_ = freezing.Release()
	}()
	if r := g.migrateWith(aheadMend.Before(), failpoint.Hold, g.open); r.Code != 0 {
		t.Errorf("%+v", r)
	}
	g.finish(g.fixtures...)
}

// awaitSleeper is for a guest with the case alone_in_epoll, which is still in its call.
func (g *guest) awaitSleeper(after string) {
	g.t.Helper()
	harness.Await(g.t, g.t.Context(), "the sleeper after "+after, func() error {
		out, err := c.Must(g.t.Context(), "exec", g.name, "--", "sh", "-c", "cat /cases/*.out; grep -e ^State -e ^TracerPid /proc/$(pidof cases)/status")
		if want := "ready\nState:\tS (sleeping)\nTracerPid:\t0"; err == nil && strings.TrimSpace(out) != want {
			err = fmt.Errorf("%q, want %q", out, want)
		}
		return err
	})
}

// TestFaultsDuringTheDumpAhead has a call that any stop ends with EINTR.
func TestFaultsDuringTheDumpAhead(t *testing.T) {
	g := newQuietGuest(t)
	g.start("alone_in_epoll")
	restart := func() {
		began := len(g.counts("dumped ahead"))
		harness.Await(t, t.Context(), "the agent's return", func() error {
			if err := c.Lab.Start(g.node); err != nil || len(g.counts("dumped ahead")) > began {
				return err
			}
			return errors.New("it has not dumped anew")
		})
	}
	killCRIU := func() {
		_, err := c.Lab.Exec(t.Context(), g.node, "sh", "-ec", "cat /run/vzcluster/criu/*.ahd/criu.pid | { read pid _; kill -9 $pid; }")
		harness.Check(t, err)
	}
	for _, f := range []struct {
		at     failpoint.Point
		action string
		then   func()
	}{
		{aheadMend.Before(), failpoint.Kill, restart}, {aheadDump.Before(), failpoint.Kill, restart}, {aheadDump.After(), failpoint.Kill, restart},
		{aheadMend.Before(), failpoint.Fail, func() {}}, {aheadDump.After(), failpoint.Fail, func() {}},
		{aheadMend.Before(), failpoint.Hold, killCRIU}, {aheadDump.Before(), failpoint.Hold, killCRIU}, {aheadDump.After(), failpoint.Hold, killCRIU},
	} {
		if r := g.migrateWith(f.at, f.action, f.then); r.Code != 0 {
			t.Fatalf("%s at %s: %+v", f.action, f.at, r)
		}
		g.node, g.destination = g.destination, lab.NextNode(g.destination, 3)
		g.awaitSleeper(fmt.Sprint(f.action, " at ", f.at))
	}
}

// The CRIU that waits for the freeze is one for a container without System V objects.
func TestNamespacesChangeAfterArm(t *testing.T) {
	g := newGated(t, "late_namespaces")
	g.migrateWithChanges()
	if n := g.lastCount("skipped under the freeze"); n != 1 {
		t.Errorf("%d processes were skipped, want 1", n)
	}
}

func TestSleepersAreKeptInSeveralDumps(t *testing.T) {
	g := newTwinned(t, []string{"kept_memory", "kept_sleep", "kept_poll", "kept_threads_and_filter"})
	before := len(g.counts("skipped under the freeze"))
	if r := g.migrateWith(twinsResume.After(), failpoint.Hold, g.open, "--standby", "--audit"); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	g.finish(g.fixtures...)
	dumps := g.counts("skipped under the freeze")[before:]
	if len(dumps) < 2 {
		t.Errorf("%d dumps, want several", len(dumps))
	}
	for i, line := range dumps {
		if n := string(line[1]); n != strconv.Itoa(len(g.fixtures)) {
			t.Errorf("dump %d has skipped %s processes, want %d", i+1, n, len(g.fixtures))
		}
	}
}

// A dump has the proxy in the place of the kernel's vDSO, and none of the page that marks that.
func TestSleepersWithAProxyVDSO(t *testing.T) {
	without(t, "same-vdso")
	g := newTwinned(t, []string{"kept_memory", "kept_sleep", "kept_poll"})
	g.migrate("--standby=false")
	if r := g.migrateWith(twinsResume.After(), failpoint.Hold, g.open, "--standby", "--audit"); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	g.finish(g.fixtures...)
	if n, m := g.lastCount("skipped under the freeze"), g.lastMigration(); n != len(g.fixtures) || m.Stats.Twins == 0 {
		t.Errorf("%d processes were skipped, want %d; %d twins (%s)", n, len(g.fixtures), m.Stats.Twins, m.Stats.NoTwins)
	}
}
