package fidelity

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// Both hosts have /gate. The fixtures begin to use it after the last check.
func TestSharedFilesAtTheFreeze(t *testing.T) {
	g := newTwinned(t, []string{"shared_lock"})
	if r := g.migrateWith(failpoint.HostFence.Before(), failpoint.Hold, g.open); r.Code == 0 || !strings.Contains(r.Stderr, "holds a lock on /gate/file") {
		t.Errorf("%+v", r)
	}
	g.finish(g.fixtures...)

	for _, at := range []failpoint.Point{failpoint.HostFence.Before(), twinsResume.After()} {
		g := newTwinned(t, []string{"brief_shared_lock"})
		if r := g.migrateWith(at, failpoint.Hold, g.open); r.Code != 0 {
			t.Errorf("%s: %+v", at, r)
		}
		g.finish(g.fixtures...)
	}
}

func TestSharedFilesByOtherNames(t *testing.T) {
	for fixture, want := range map[string]string{
		"shared_directory_lock": "a lock on /gate,", "lock_in_a_second_mount": "a lock on /data/file,", "shared_socket": "the socket /gate/a b,", "local_lock_and_socket": "",
	} {
		t.Run(fixture, func(t *testing.T) {
			g := newTwinned(t, []string{fixture})
			g.open()
			if want == "" {
				g.migrate()
			} else if out := g.fails("migrate", g.name, "--to", g.destination); !strings.Contains(out, want) {
				t.Errorf("%s, want %q", out, want)
			}
			g.finish(fixture)
		})
	}
}

func TestSuspendWithASharedLock(t *testing.T) {
	g := newGuest(t, "--storage", lab.SharedStorageName)
	g.start("lock_in_the_root")
	g.must("suspend", g.name)
	g.must("resume", g.name)
	g.finish("lock_in_the_root")
}
