package session

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// No discard is ever sent for the copy that the records say may run, for a copy of an open migration, for one of a container that
// the cluster never knew, or while the owner does not hold the container complete (R6, R10).
func TestDiscardsAreSafe(t *testing.T) {
	st := recordtest.State(t, func(tx *store.Tx) {
		for i, mig := range []string{"", "7"} {
			tx.Containers().Put(cluster.Container{CTID: fmt.Sprint(101 + i), Node: "n1", Epoch: 3, State: cluster.ContainerRunning, Migration: mig})
		}
		tx.Migrations().Put(cluster.Migration{ID: "7", CTID: "102", Source: "n1", Target: "n2", Epoch: 3, Phase: cluster.PhaseSwitch})
		tx.Migrations().Put(cluster.Migration{ID: "6", CTID: "101", Source: "n2", Target: "n1", Epoch: 2, Phase: cluster.PhaseDone, Closed: true})
		tx.Gone().Put(cluster.Gone{CTID: "103", Epoch: 3})
		for _, n := range []string{"n1", "n2"} {
			tx.Nodes().Put(cluster.Node{Name: n, State: cluster.NodeOnline})
		}
	})
	states := []cluster.CopyState{cluster.CopyCreating, cluster.CopyStopped, cluster.CopyRunning, cluster.CopyFrozen, cluster.CopyStaged, cluster.CopyRetired, cluster.CopyFailed}
	sent := 0
	rapid.Check(t, func(t *rapid.T) {
		seen := Snapshot{Nodes: map[string]*Report{}}
		for _, n := range []string{"n1", "n2"} {
			r := &Report{Migrations: map[string]SideReport{}}
			for range rapid.IntRange(0, 4).Draw(t, "copies") {
				r.Copies = append(r.Copies, CopyReport{CopyInfo: cluster.CopyInfo{CTID: fmt.Sprint(rapid.IntRange(101, 104).Draw(t, "ctid")),
					Epoch: cluster.Epoch(rapid.IntRange(1, 4).Draw(t, "epoch")), State: rapid.SampledFrom(states).Draw(t, "state")}})
			}
			if rapid.IntRange(0, 4).Draw(t, "asks") == 0 {
				r.Migrations["6"] = SideReport{Role: RoleSource}
			}
			seen.Nodes[n] = r.Index()
		}
		own, complete := seen.Nodes["n1"].Find("101")
		complete = complete && own.Epoch >= 3 && (own.State == cluster.CopyRunning || own.State == cluster.CopyStopped)
		for _, n := range []string{"n1", "n2"} {
			for _, d := range discards(st, n, seen) {
				sent++
				_, asks := seen.Nodes[n].Migrations["6"]
				switch {
				case d.Ctid == "102" || d.Ctid == "104":
					t.Fatalf("%s: discard %v", n, d)
				case d.Ctid == "103" && d.Epoch > 3:
					t.Fatalf("%s: discard %v is above the tombstone", n, d)
				case d.Ctid == "101" && (d.Epoch >= 3 || !complete || asks):
					t.Fatalf("%s: discard %v with the owner's %+v", n, d, own)
				}
			}
		}
	})
	if sent == 0 {
		t.Fatal("nothing was ever discarded: the test tests nothing")
	}
}

// An earlier agent would delete the archive of a task that has ended, before the masters have opened that again.
func TestReturningNodeFindsItsTaskOpen(t *testing.T) {
	c := cluster.Container{CTID: "101", Node: "n1", Task: cluster.Task{ID: 1, Kind: cluster.TaskSuspend}}
	c.CloseTask(cluster.TaskResult{Error: "offline", Diagnostic: cluster.Diagnose(cluster.CodeNodeOffline, cluster.NodeRef("n1"))}, c.Created)
	d, err := directive(recordtest.State(t, func(tx *store.Tx) { tx.Containers().Put(c) }), "n1", Snapshot{}, encodings{})
	if err := errors.Join(err, json.Unmarshal(d.Containers[0].Json, &c)); err != nil || !c.Task.Open || !c.Task.Cancel {
		t.Errorf("%+v, %v", c.Task, err)
	}
}
