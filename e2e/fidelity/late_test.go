package fidelity

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// migrateWithLate starts fixtures between a migration's last check and its freeze, and then runs a script. Nobody may enter the container by then.
// One whose name begins with gated_ starts at once, and waits for /gate/open.
func migrateWithLate(t *testing.T, then string, fixtures ...string) (*guest, harness.Result) {
	gate := t.TempDir()
	harness.Check(t, os.Chmod(gate, 0o777))
	g := newGuest(t, "--bind="+gate+":/gate,shared")
	g.sh(`setsid sh -c 'for c in ` + strings.Join(fixtures, " ") + `; do
			until test -e /gate/open -o $c != ${c#gated_}; do usleep 20000; done
			mkdir -p /cases/$c; cd /cases/$c; : >../$c.out; setsid cases $c >>../$c.out 2>&1 &
			until test -s ../$c.out; do usleep 20000; done
		done; : >/gate/ready; ` + then + `' </dev/null >/dev/null 2>&1 &`)
	return g, g.migrateWith(failpoint.Journal("source", "freezing").Before(), failpoint.Hold, func() {
		harness.Check(t, os.WriteFile(filepath.Join(gate, "open"), nil, 0o644))
		harness.Await(t, t.Context(), "the fixtures", func() error { _, err := os.Stat(filepath.Join(gate, "ready")); return err })
	})
}

func TestLateBlockerIsRefused(t *testing.T) {
	fixtures := []string{"packet_pipe", "message_queue_open", "netlink_unbound"}
	g, r := migrateWithLate(t, "", fixtures...)
	for _, reason := range []string{"packet mode", `"/open" open`, "unbound"} {
		if r.Code == 0 || !strings.Contains(r.Stderr, reason) {
			t.Errorf("no refusal for %q: %+v", reason, r)
		}
	}
	if history := g.must("history", g.name, "-j"); strings.Contains(history, `"dump"`) {
		t.Errorf("it was dumped: %s", history)
	}
	g.finish(fixtures...)
	if found := g.check(g.name); len(found) > 0 {
		t.Errorf("without the processes: %v", found)
	}
}

func TestLateWatchIsRefused(t *testing.T) {
	g, r := migrateWithLate(t, "", "gated_dnotify")
	if r.Code == 0 || !strings.Contains(r.Stderr, "F_NOTIFY") {
		t.Errorf("%+v", r)
	}
	g.finish("gated_dnotify")
}

func TestLateLockIsCarried(t *testing.T) {
	g, r := migrateWithLate(t, "", "gated_mapped_lock")
	if r.Code != 0 {
		t.Errorf("%+v", r)
	}
	g.finish("gated_mapped_lock")
}

func TestLateBlockerIsWaitedOut(t *testing.T) {
	g, r := migrateWithLate(t, "sleep 1; : >/migrated", "tcp_md5")
	if r.Code != 0 {
		t.Errorf("%+v", r)
	}
	g.finish("tcp_md5")
}
