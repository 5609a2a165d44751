//go:build failpoints

package main

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/sim"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var (
	oneMaster    = sim.Topology{Masters: 1, Nodes: 3}
	threeMasters = sim.Topology{Masters: 3, Nodes: 3}
)

// abandon interrupts a command that cannot have ended, and then kills the leader.
func (w *world) abandon(after time.Duration, line string) {
	w.t.Helper()
	if exit, out := w.within(after, line); exit != 7 {
		w.t.Fatalf("%s: exit code %d, want 7:\n%s", line, exit, out)
	}
	w.do("crash leader 5s")
}

func TestWorldRestartOutlivesClientAndLeader(t *testing.T) {
	inWorld(t, threeMasters, func(w *world) {
		w.create("a --on n1")
		before := w.record("a").RunGen
		w.do("pause n1")
		w.abandon(time.Second, "restart a --op-key K")
		w.do("resume n1; wait 20s")
		w.are("a:running@n1")
		w.want(0, "job wait K", "runs on n1")
		if got := w.record("a").RunGen; got != before+2 {
			w.t.Errorf("%d orders, want a stop and a start", got-before)
		}
	})
}

func TestWorldRestartIsRepeatedAndOverruled(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1")
		w.want(0, "restart a --op-key K")
		w.want(0, "restart a --op-key K")
		w.do("pause n1")
		w.want(7, "restart a --op-key L --wait 1s", "job wait L")
		w.want(4, "start a", "being restarted")
		w.want(0, "stop a --detach")
		w.do("resume n1; wait 5s")
		w.want(4, "job wait L", "was not restarted")
		w.are("a:stopped@n1")
	})
}

func TestWorldListsOutliveClientAndLeader(t *testing.T) {
	inWorld(t, threeMasters, func(w *world) {
		w.create("a --on n1 --bootorder 3", "b --on n2 --bootorder 2", "c --on n2")
		w.do("pause n1")
		w.abandon(time.Second, "migrate a,b,c --to n3 --op-key K")
		w.do("resume n1; wait 40s")
		w.are("a:running@n3 b:running@n3 c:running@n3")
		w.want(0, "job wait K", "3 of 3 done")
		if n := w.Records().Migrations().Len(); n != 3 {
			w.t.Errorf("%d migrations, want 3", n)
		}
		w.want(0, "audit list --object "+w.record("c").CTID, "Migrate")
		w.want(0, "audit list -n 10001", "at most 10000 records")

		w.do("pause n3")
		w.abandon(time.Second, "stop --node n3")
		w.do("resume n3; wait 20s")
		w.are("a:stopped@n3 b:stopped@n3 c:stopped@n3")
	})
}

func TestWorldBatchIsCancelledAndRepeated(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1", "b --on n2", "c --on n2")
		w.do("pause n1")
		w.want(7, "migrate a,b --to n3 --op-key K --wait 1s", "batch/1 continues")
		w.want(0, "job cancel K --detach")
		w.do("resume n1")
		w.want(8, "job wait K", "cancelled by user admin")
		w.are("a:running@n3 b:running@n2")

		w.want(0, "stop c")
		w.want(8, "migrate b,c,nobody --to n1 --mode stopcopy --op-key L", "1 of 3 containers were moved", "nobody: NOT_FOUND")
		w.want(0, "start c")
		w.want(8, "migrate b,c,nobody --to n1 --mode stopcopy --op-key L", "2 of 3 containers were moved")
		w.are("b:running@n1 c:running@n1")
	})
}

func TestWorldBatchSparesANewContainerWithAnOldCTID(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1")
		w.want(0, "create 500 --ostemplate t --on n2")
		w.do("pause n1")
		w.want(7, "migrate a,500 --to n3 --op-key K --wait 100ms")
		w.want(0, "destroy 500")
		w.want(0, "create 500 --ostemplate t --on n2")
		w.do("resume n1")
		w.want(8, "job wait K")
		w.are("500:stopped@n2")
	})
}

// lose gives n1 three containers with replicas on n2, and returns as soon as it is offline. A failover must still wait then.
func (w *world) lose() {
	w.create("a --on n1 --replica n2", "b --on n1 --replica n2", "c --on n1 --replica n2")
	w.do("wait 10s; power-off n1; wait 17s")
}

func TestWorldRecoveryOutlivesClientAndLeader(t *testing.T) {
	inWorld(t, threeMasters, func(w *world) {
		w.lose()
		w.abandon(time.Second, "node recover n1 --host-is-off")
		w.are("c:running@n1")
		w.do("wait 1m")
		w.are("a:running@n2 b:running@n2 c:running@n2")
		w.want(0, "job wait batch/1", "3 of 3 done")
	})
}

func TestWorldRecoveryNeedsTheWordAndKeepsToThePlan(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.lose()
		if status, answer := w.rest("POST /v1/nodes/n1/recover", "K", map[string]any{}); status != 409 {
			w.t.Fatalf("without the word that the host is off: %d %v", status, answer)
		}
		expect := map[string]string{w.record("a").CTID: "replica:n2", w.record("b").CTID: "replica:n3"}
		w.rest("POST /v1/nodes/n1/recover", "K", map[string]any{"host_is_off": true, "expect": expect})
		w.want(8, "job wait K", "1 of 3 done", "the plan has changed")
		w.are("a:running@n2 b:running@n1 c:running@n1")
	})
}

func TestWorldJobWaitWaitsForAPlan(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.want(0, "rebalance -X --detach --op-key idle")
		w.want(0, "job wait idle")
		w.create("a --on n1 --ram 2G", "b --on n1 --ram 2G", "c --on n1 --ram 2G")
		w.want(0, "rebalance -X --detach --op-key K")
		w.want(0, "job wait K")
		if plan, _ := w.Records().Plans().Get("1"); plan.State != cluster.PlanDone {
			w.t.Errorf("the plan is %s", plan.State)
		}
	})
}

func TestWorldAuditFilesAFailoverUnderItsContainer(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.lose()
		w.want(0, "failover a --host-is-off")
		w.want(0, "audit list --object "+w.record("a").CTID, "Failover")
	})
}

func TestWorldEventsHaveEveryRequest(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 1, Tasks: true}, func(w *world) {
		w.create("a")
		w.want(0, "snapshot create a one")
		w.do("delete-snapshot a one")
		w.want(0, "api-token create secret")
		out := w.want(0, "events", "requested CreateContainerSnapshot", "requested DeleteContainerSnapshot")
		if strings.Contains(out, "Token") || !regexp.MustCompile(`user admin.*snapshot under way`).MatchString(out) {
			w.t.Errorf("events name a token, or not who has made the snapshot:\n%s", out)
		}
	})
}

func TestWorldDryRunOfAListCountsEarlierMoves(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1 --ram 5G", "b --on n2 --ram 5G")
		w.want(4, "migrate a,b --to n3 --dry-run", "1 of 2 containers would be moved")
	})
}

func TestWorldRollingPlansAllNodesFirst(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1", "device --on n3")
		w.want(4, "rolling --nodes n1,n2,n3 --exec true", "evacuate n3", "holds a device")
		w.want(4, "rolling --nodes n1,n2,n3 --dry-run --fallback leave", "evacuate n3")
		w.want(0, "rolling --nodes n1,n2,n3 --dry-run --fallback restart", "3 of 3 nodes can be emptied")
		w.are("a:running@n1")
	})
}

func TestWorldRollingResumesWithAnotherFallback(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.want(8, "rolling --nodes n1,n2 --exec false --min-healthy 1s")
		w.create("device --on n2")
		w.want(8, "rolling --resume --exec true", "choose another --fallback")
		w.want(0, "rolling --resume --exec true --fallback restart")
	})
}

func TestWorldRollingShowsWarnings(t *testing.T) {
	inWorld(t, threeMasters, func(w *world) {
		w.create("db --on n1 --replica n2 --ha yes --max-data-loss 3m")
		w.want(0, "rolling --nodes n2 --exec true --min-healthy 1s", "cannot fail over")
	})
}

func TestWorldAutomaticReplicaLeavesADrainedNode(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("db --on n1 --replica auto")
		was := w.record("db").Replica.Node
		w.want(0, "evacuate "+was)
		w.do("wait 10s")
		if now := w.record("db").Replica.Node; now == was || now == "" {
			w.t.Errorf("the replica was on %s, and is on %q", was, now)
		}
	})
}

func TestWorldRestoreLeavesStoppedWhatAnOperatorHasStopped(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("device1 --on n1", "device2 --on n1")
		w.want(0, "evacuate n1 --fallback stop")
		w.want(0, "stop device1")
		w.want(0, "restore n1")
		w.are("device1:stopped@n1 device2:running@n1")
	})
}

func TestWorldDryRunOfARebalanceKnowsOfTheRunningOne(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1 --ram 2G", "b --on n1 --ram 2G", "c --on n1 --ram 2G")
		w.want(0, "rebalance -X --detach")
		w.do("pause n2; pause n3")
		w.want(4, "rebalance -X", "is being carried out")
		w.want(4, "rebalance --dry-run", "is being carried out")
	})
}

func TestWorldDryRunOfMaintenanceFailsIfThatWouldNotBeComplete(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2}, func(w *world) {
		w.create("a --on n1", "device --on n1")
		w.want(4, "evacuate n1 --fallback leave --dry-run", "would not be complete")
		w.want(0, "evacuate n1 --fallback stop")
		w.want(0, "restore n1 --dry-run")
		w.do("power-off n2; wait 20s")
		w.want(4, "restore n1 --dry-run", "n2 is offline")
		w.want(4, "restore n1 --skip --dry-run", "n2 is out of service")
	})
}

func TestWorldDryRunOfRollingFailsForANodeWithoutAPlan(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1")
		w.do("pause n1")
		w.want(4, "rolling --nodes n2,n1 --dry-run", "could not be planned", "only 1 of 2")
	})
}
