//go:build failpoints

package main

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/sim"
)

// checkingNodes have agents that can check a start.
var checkingNodes = sim.Topology{Masters: 1, Nodes: 3, Tasks: true}

func TestWorldDryRunsAskTheTargets(t *testing.T) {
	for _, c := range []struct {
		dry, real string
		exit      int
	}{
		{"evacuate n1", "", 4},
		{"evacuate n1 --fallback restart", "", 4},
		{"rolling --exec true --nodes n1", "", 4},
		{"rebalance", " -X", 8},
		{"create not-n2 --ostemplate t --on n2 --start", "", 8},
	} {
		t.Run(c.dry, func(t *testing.T) {
			inWorld(t, checkingNodes, func(w *world) {
				w.create("a-not-n2-not-n3 --on n1 --ram 3G", "b-not-n2-not-n3 --on n1 --ram 3G")
				w.want(4, c.dry+" --dry-run", "its bridge is gone")
				w.want(c.exit, c.dry+c.real, "its bridge is gone")
			})
		})
	}
}

func TestWorldDryRunTakesTheNextTarget(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		w.create("not-n2 --on n1", "b --on n3 --ram 4G")
		w.want(0, "evacuate n1 --dry-run", "its bridge is gone", "would go to n3")
		w.want(0, "evacuate n1")
		w.are("not-n2:running@n3")
	})
}

func TestWorldDryRunsSayWhatTheyDoNotKnow(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1 --ram 3G", "b --on n1 --ram 3G")
		for _, line := range []string{"restart a", "restart a b", "migrate a", "migrate a,b", "evacuate n1", "rolling --nodes n1", "rebalance", "create c --ostemplate t --start"} {
			w.want(0, line+" --dry-run", "is too old to check")
		}
	})
}

func TestWorldDryRunNeedsTheSharedDirectories(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		w.create("a --on n1 --bind " + t.TempDir() + ":/a,shared")
		w.want(0, "restart a --dry-run")
		w.do("pause n1")
		time.AfterFunc(4100*time.Millisecond, func() { _ = w.Do("resume n1") }) // too late only for the survey
		w.want(4, "restart a --dry-run", "has not described its shared directories")
	})
}

func TestWorldDryRunsOfPartialWork(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		w.create("a --on n1 --replica n2")
		w.want(0, "node cordon n2")
		w.want(4, "evacuate n1 --prepare --dry-run", "would get no replica")
		w.want(8, "evacuate n1 --prepare")

		w.want(0, "node cordon n3")
		w.want(8, "evacuate n1 --fallback stop", "stays on n1")
		w.want(0, "set a --name not-n1")
		w.want(4, "restore n1 --dry-run", "its bridge is gone")
		w.want(8, "restore n1", "its bridge is gone")
	})
}

func TestWorldDryRunsOfManyCreations(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		const many = "create not-n2 --ostemplate t --cpus 0.01 --ram 32M --diskspace 64M --on n2 --count "
		w.want(0, many+"2 --dry-run")
		w.want(4, many+"2 --start --dry-run", "its bridge is gone")
		w.want(4, many+"101 --start --dry-run", "its bridge is gone")
		w.want(8, many+"2 --start")
	})
	inWorld(t, oneMaster, func(w *world) {
		for _, count := range []string{"2", "101"} {
			w.want(0, "create c --ostemplate t --cpus 0.01 --ram 32M --diskspace 64M --start --dry-run --count "+count, "is too old to check")
		}
	})
}

func TestWorldDryRunsOfTakeovers(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		w.create("a-not-n2 --on n3 --replica n2", "b-not-n2 --on n3 --replica n2", "idle-not-n2 --on n3 --replica n2", "d --on n3 --replica n1")
		w.want(0, "stop idle-not-n2")
		for _, name := range []string{"a-not-n2", "b-not-n2", "idle-not-n2", "d"} {
			w.ByHand(name)
		}
		w.do("wait 5s; power-off n3; wait 25s")
		w.want(0, "failover idle-not-n2 --dry-run")
		w.want(4, "failover a-not-n2 --dry-run", "its bridge is gone")
		w.want(8, "failover a-not-n2 --host-is-off", "its bridge is gone") // its data is worth having all the same

		w.want(4, "node recover n3 --dry-run", "its bridge is gone", "2 of 3")
		if _, plan := w.rest("POST /v1/nodes/n3/recover", "K", map[string]any{"dry_run": true}); plan["state"] != "failed" {
			t.Errorf("over REST: %v", plan)
		}
		w.want(8, "node recover n3 --host-is-off", "its bridge is gone", "2 of 3")
		w.are("a-not-n2:stopped@n2 b-not-n2:stopped@n2 idle-not-n2:stopped@n2 d:running@n1")
	})
}

func TestWorldSilentNodeHidesNoRefusal(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		const many = "create not-n2 --ostemplate t --cpus 0.01 --ram 32M --diskspace 64M --count 6 --start --dry-run"
		w.want(4, many, "its bridge is gone")
		w.do("pause n1")
		w.want(4, many, "its bridge is gone")
		w.do("resume n1; wait 30s")
	})
}

func TestWorldDryRunSaysWhyAStartIsUnchecked(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		w.do("power-off n1")
		w.want(0, "create c --ostemplate t --cpus 0.01 --ram 32M --diskspace 64M --on n1 --count 2 --start --dry-run", "cannot be checked on node n1: ")
	})
}

func TestWorldStopDuringAStart(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		w.create("a --on n3")
		w.want(0, "stop a")
		w.do("power-off n3")
		w.want(0, "start a --detach")
		w.want(0, "stop a --detach")
		if w.want(0, "stop a --force --detach"); !w.record("a").Force {
			t.Error("--force was dropped")
		}
		w.do("wait 30s")
		w.want(4, "stop a --dry-run", "is offline")
		w.want(4, "stop a", "is offline")
		w.want(4, "destroy a", "it may be running")
		w.want(0, "list", "unknown")
	})
}

func TestWorldDryRunOfARecoveryDuringARestart(t *testing.T) {
	inWorld(t, checkingNodes, func(w *world) {
		w.create("not-n1-not-n2 --on n3")
		w.want(0, "backup not-n1-not-n2 --repository vault")
		w.do("power-off n3")
		w.want(7, "restart not-n1-not-n2")
		w.do("wait 30s")
		w.want(4, "node recover n3 --dry-run", "its bridge is gone")
		w.want(4, "failover not-n1-not-n2 --from backup --dry-run", "its bridge is gone")
	})
}
