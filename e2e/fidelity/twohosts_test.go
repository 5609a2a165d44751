package fidelity

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// Both hosts have /gate. The fixtures begin to use it after the last check.
func TestSharedFilesAtTheFreeze(t *testing.T) {
	for fixture, refusal := range map[string]string{
		"shared_lock": "holds a lock on /gate/file", "shared_directory_lock": "holds a lock on /gate,", "shared_socket": "the socket /gate/socket", "brief_shared_lock": "",
	} {
		t.Run(fixture, func(t *testing.T) {
			g := newTwinned(t, []string{fixture})
			r := g.migrateWith(failpoint.HostFence.Before(), failpoint.Hold, g.open, "--standby=false")
			if (r.Code == 0) != (refusal == "") || !strings.Contains(r.Stderr, refusal) {
				t.Errorf("%+v, want %q", r, refusal)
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
