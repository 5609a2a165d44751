package fidelity

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// Steps of a stand-by restore. The first two are the source's.
const (
	twinsResume  failpoint.Step = "host.twins-resume"
	twinsFit     failpoint.Step = "host.twins-fit"
	twinsMake    failpoint.Step = "host.twins-make"
	twinsCompare failpoint.Step = "host.twins-compare"
	twinsUpdate  failpoint.Step = "host.twins-update"
)

// newTwinned is a guest with fixtures of testdata/twin*.c. Its fixtures start when its addresses have settled.
func newTwinned(t *testing.T, fixtures []string, args ...string) gated {
	gate := t.TempDir()
	harness.Check(t, os.Chmod(gate, 0o777))
	g := gated{newQuietGuest(t, append(args, "--bind="+gate+":/gate,shared")...), gate, fixtures}
	g.sh("while ip -6 address | grep -q tentative; do usleep 100000; done")
	g.sh("for c in " + strings.Join(fixtures, " ") + "; do mkdir -p /cases/$c; cd /cases/$c; : >../$c.out; setsid cases $c </dev/null >>../$c.out 2>&1 & done")
	g.awaitAll("asleep")
	return g
}

func twinFixtures(t *testing.T, prefix string) (all []string) {
	for _, name := range []string{"twins", "twinfiles", "twintree"} {
		source, err := os.ReadFile("testdata/" + name + ".c")
		harness.Check(t, err)
		for _, m := range regexp.MustCompile(`(?m)^FIXTURE\((`+prefix+`\w+)`).FindAllStringSubmatch(string(source), -1) {
			all = append(all, m[1])
		}
	}
	return all
}

func (g *guest) lastMigration() cluster.Migration {
	var history []cluster.Migration
	harness.Check(g.t, json.Unmarshal([]byte(g.must("-j", "history", g.name)), &history))
	return slices.MaxFunc(history, func(a, b cluster.Migration) int { return a.Created.Compare(b.Created) })
}

// misfits are the reasons for which the source of a migration has thawed after a comparison.
func misfits(t *testing.T, m cluster.Migration) (why []string) {
	log, err := os.ReadFile(c.Lab.LogPath(m.Source, lab.RoleNode))
	harness.Check(t, err)
	for _, line := range regexp.MustCompile(`msg="twins do not fit" .*migration=`+m.ID+` .*why=(.*)`).FindAllSubmatch(log, -1) {
		why = append(why, string(line[1]))
	}
	return why
}

// changeAfterTheEarlyDump migrates, and returns the record once the fixtures have checked themselves.
func (g gated) changeAfterTheEarlyDump() cluster.Migration {
	g.t.Helper()
	if r := g.migrateWith(twinsResume.After(), failpoint.Hold, g.open, "--audit"); r.Code != 0 {
		g.t.Fatalf("%+v", r)
	}
	g.finish(g.fixtures...)
	return g.lastMigration()
}

var inAnImage = []string{"--layout=image", "--diskspace=128M"}

func TestTwinsAreUpdated(t *testing.T) {
	for _, g := range []struct{ fixtures, args []string }{
		{twinFixtures(t, "fits_"), nil}, {[]string{"special_files"}, nil}, {[]string{"network_settings"}, nil}, {[]string{"socket_in_an_image"}, inAnImage},
	} {
		m := newTwinned(t, g.fixtures, g.args...).changeAfterTheEarlyDump()
		if why := misfits(t, m); m.Stats.Twins <= len(g.fixtures) || len(why) > 0 || m.Stats.EarlyPause <= 0 {
			t.Errorf("%d twins (%s) after a pause of %v; those before did not fit: %q", m.Stats.Twins, m.Stats.NoTwins, m.Stats.EarlyPause, why)
		}
	}
}

func TestTwinsAreMadeAnew(t *testing.T) {
	for fixture, want := range map[string]string{
		"timer": "task_timers_entry.posix has changed", "terminal": "the image tty-info.img has changed", "deleted_directory": "no regular file", "orphan": "in another session",
		"renamed_program": "reg_file_entry.name has changed", "many_removals": "6000 changes", "small_files": "800 new pages",
		"fifo_without_readers": "lost its readers", "renamed_mapped_lock": "mapped-locks", "unlocked_mapping": "would lock", "continued_child": "task_core_entry has changed",
		"dead_peer": "unix_sk_entry.peer has changed", "sysctl": "sysctls",
	} {
		t.Run(fixture, func(t *testing.T) {
			m := newTwinned(t, []string{"unfit_" + fixture}).changeAfterTheEarlyDump()
			if why := misfits(t, m); len(why) != 1 || !strings.Contains(why[0], want) || m.Stats.Twins == 0 {
				t.Errorf("%d twins (%s); those before did not fit: %q, want %q", m.Stats.Twins, m.Stats.NoTwins, why, want)
			}
		})
	}
}

func TestSysctlsChangeAfterTheReadAhead(t *testing.T) {
	for _, fixture := range []string{"unfit_sysctl", "new_sysctl_files"} {
		t.Run(fixture, func(t *testing.T) {
			g := newTwinned(t, []string{fixture})
			if r := g.migrateWith(failpoint.HostFence.Before(), failpoint.Hold, g.open, "--standby=false"); r.Code != 0 {
				t.Fatalf("%+v", r)
			}
			g.finish(fixture)
		})
	}
}

func TestTwinsAreGivenUp(t *testing.T) {
	for fixture, want := range map[string]struct {
		why  string
		args []string
	}{
		"rewritten_program": {"text file busy", nil}, "one_shot_watch": {"one-shot", nil}, "full_disk": {"no space left", inAnImage},
		"sent_connection":       {"in flight", nil},
		"signal_over_the_limit": {"pending signals", nil}, "sent_from_a_bind_mount": {"in flight", nil},
	} {
		t.Run(fixture, func(t *testing.T) {
			if m := newTwinned(t, []string{"unfit_" + fixture}, want.args...).changeAfterTheEarlyDump(); m.Stats.Twins > 0 || !strings.Contains(m.Stats.NoTwins, want.why) {
				t.Errorf("%d twins (%s), want none and %q", m.Stats.Twins, m.Stats.NoTwins, want.why)
			}
		})
	}
}

func TestTwinsPayForTheirMemory(t *testing.T) {
	g := newTwinned(t, []string{"more_shared_memory"})
	r := g.migrateWith(twinsResume.After(), failpoint.Hold, g.open)
	if m := g.lastMigration(); r.Code != 0 || m.Stats.Twins == 0 || len(misfits(t, m)) > 0 {
		t.Fatalf("%+v: %+v, %q", r, m.Stats, misfits(t, m))
	}
	if kib, err := strconv.Atoi(strings.TrimSpace(g.sh("awk '/^Shmem:/ { print $2 }' /proc/meminfo"))); err != nil || kib < 14<<10 {
		t.Errorf("it is charged for %d KiB of shared memory (%v)", kib, err)
	}
}

func TestTwinsWhoseThawLosesAConnection(t *testing.T) {
	g := newTwinned(t, []string{"unfit_closed_loopback"})
	g.open()
	g.migrate()
	if g.finish(g.fixtures...); !strings.Contains(g.lastMigration().Stats.NoTwins, "its firewall drops it") {
		t.Errorf("%+v", g.lastMigration().Stats)
	}

	g = newTwinned(t, []string{"unaccepted_behind_a_firewall"}) // no probe finds its rule
	if r, err := c.CLI(t.Context(), "migrate", g.name, "--to", g.destination); err != nil || r.Code == 0 || !strings.Contains(r.Stderr, "unaccepted connection") {
		t.Errorf("%+v, %v", r, err)
	}
	g.sh("pidof cases")
}

// A restore that is cut short may leave a deleted file under a name.
func TestTwinsThatHaveSpoiledTheCopy(t *testing.T) {
	g := newQuietGuest(t)
	g.sh("exec 3>/deleted; rm /deleted; setsid sleep 1000 </dev/null >/dev/null 2>&1 &")
	g.start("alone_in_epoll")
	r := g.migrateAt(g.destination, twinsMake.After(), failpoint.Fail, func() {})
	if r.Code == 0 || !strings.Contains(r.Stderr, "spoiled the copy") || g.lastMigration().Stats.NoTwins == "" {
		t.Fatalf("%+v: %+v", r, g.lastMigration().Stats)
	}
	g.awaitSleeper("the abort")
	g.must("migrate", g.name, "--to", g.destination, "--standby=false")
}

// restartAgent is for one that is killing itself.
func restartAgent(t *testing.T, node string) {
	harness.Await(t, t.Context(), "the agent's end", func() error {
		status, err := c.Lab.Status()
		for _, h := range status.Hosts {
			if h.Name == node && slices.ContainsFunc(h.Processes, func(p lab.Process) bool { return p.Role == lab.RoleNode && p.Running }) {
				return errors.New("it lives")
			}
		}
		return err
	})
	harness.Check(t, c.Lab.Start(node))
}

// TestFaultsOfTwins has a call that any stop ends with EINTR. However a migration ends, one copy sleeps in it, untraced.
func TestFaultsOfTwins(t *testing.T) {
	g := newQuietGuest(t)
	g.start("alone_in_epoll")
	restart := func(node string) { restartAgent(t, node) }
	killCRIU := func(node string) {
		_, err := c.Lab.Exec(t.Context(), node, "sh", "-c", "cat /run/vzcluster/criu/*.dst/criu.pid | { read pid _; kill -9 $pid; }")
		harness.Check(t, err)
	}
	cut := func(node string) {
		_, err := c.Lab.Exec(t.Context(), node, "sh", "-c", "ss -K -t sport = :7710 >/dev/null; sleep 0.3") // until both have noticed
		harness.Check(t, err)
	}
	type fault struct {
		at     failpoint.Point
		action string
		then   func(node string)
		moves  bool // for sure
	}
	nothing := func(string) {}
	faults := []fault{
		{twinsMake.Before(), failpoint.Fail, nothing, true}, {twinsMake.After(), failpoint.Fail, nothing, true}, {twinsCompare.After(), failpoint.Fail, nothing, true},
		{twinsUpdate.Before(), failpoint.Fail, nothing, true}, {twinsUpdate.After(), failpoint.Fail, nothing, true},
		{twinsMake.After(), failpoint.Hold, killCRIU, true}, {twinsUpdate.Before(), failpoint.Hold, killCRIU, true},
		{twinsMake.Before(), failpoint.Hold, cut, true}, {twinsMake.After(), failpoint.Hold, cut, true},
		{twinsResume.Before(), failpoint.Fail, nothing, false}, {twinsResume.After(), failpoint.Fail, nothing, false}, {twinsFit.After(), failpoint.Fail, nothing, false},
	}
	for _, at := range []failpoint.Point{twinsResume.Before(), twinsResume.After(), twinsFit.After(), twinsMake.After(), twinsCompare.After(), twinsUpdate.After()} {
		faults = append(faults, fault{at, failpoint.Kill, restart, false})
	}
	for _, f := range faults {
		node := g.destination
		if strings.Contains(string(f.at), string(twinsResume)) || strings.Contains(string(f.at), string(twinsFit)) {
			node = g.node
		}
		r := g.migrateAt(node, f.at, f.action, func() { f.then(node) }, "--audit")
		if r.Code == 0 {
			g.node, g.destination = g.destination, lab.NextNode(g.destination, 3)
		} else if f.moves {
			t.Fatalf("%s at %s: %+v", f.action, f.at, r)
		}
		g.awaitSleeper(fmt.Sprint(f.action, " at ", f.at))
	}
}

// The images of the last dump are complete without the twins.
func TestTwinsAfterARestartOfTheTarget(t *testing.T) {
	g := newQuietGuest(t)
	g.sh("setsid sleep 1000 </dev/null >/dev/null 2>&1 &")
	g.start("alone_in_epoll")
	r := g.migrateAt(g.destination, failpoint.Journal("target", "releasing").Before(), failpoint.Kill, func() { restartAgent(t, g.destination) })
	if m := g.lastMigration(); r.Code != 0 || m.Stats.Lost != "" || m.Stats.EarlyPause == 0 {
		t.Fatalf("%+v: %+v", r, m.Stats)
	}
	g.awaitSleeper("the restart")
	g.sh("pidof sleep")
}
