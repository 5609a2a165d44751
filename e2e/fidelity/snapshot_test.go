package fidelity

import (
	"strings"
	"testing"
)

// Processes that were saved before a change of parameters get it as running ones do.
func TestSnapshotFromBeforeAChange(t *testing.T) {
	g := newGuest(t, "--hostname", "old", "--gateway", "10.77.0.1", "--route", "192.168.1.0/24,via=10.77.0.5")
	g.sh("ip route add 192.168.3.0/24 via 10.77.0.7; setsid sleep 999 </etc/hosts >/dev/null 2>&1 & echo $! >/holder; until [ /proc/$!/fd/0 -ef /etc/hosts ]; do :; done")
	g.must("snapshot", "create", g.name, "s", "--memory")
	g.must("set", g.name, "--hostname", "changed", "--nameserver", "10.77.0.6", "--gateway", "10.77.0.5", "--route", "192.168.2.0/24,via=10.77.0.5")
	const look = "kill -0 $(cat /holder); hostname; cat /etc/hostname /etc/hosts /etc/resolv.conf; ip route"
	want := g.sh(look)
	g.says(want, "changed", "default via 10.77.0.5", "192.168.2.0/24", "192.168.3.0/24")
	g.must("snapshot", "restore", g.name, "s", "--yes")
	if got := g.sh(look); got != want {
		t.Errorf("after the restore:\n%s\nbefore:\n%s", got, want)
	}
	if found := g.check(g.name); len(found) > 0 {
		t.Errorf("blockers: %v", found)
	}

	g.must("snapshot", "restore", g.name, "s", "--no-memory", "--yes")
	g.must("start", g.name)
	if got := g.sh("cat /etc/hostname"); strings.TrimSpace(got) != "changed" {
		t.Errorf("without memory its name is %s", got)
	}
}

// What comes into force at the next start does not at a restore, also not for the processes of exec.
func TestPendingParametersStayPending(t *testing.T) {
	g := newGuest(t)
	const look = "grep CapBnd /proc/self/status"
	want := g.sh(look)
	g.must("set", g.name, "--nesting", "yes")
	g.migrate("--mode", "stopcopy")
	if got := g.sh(look); got != want {
		t.Errorf("exec has %s, and had %s", got, want)
	}
	g.must("snapshot", "create", g.name, "s", "--memory")
	g.must("set", g.name, "--nesting", "no")
	g.must("snapshot", "restore", g.name, "s", "--yes")
}
