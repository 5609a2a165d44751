package lifecycle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// The container was running, and its node now reports it as stopped.
func TestObserveTask(t *testing.T) {
	ok, failed := &cluster.TaskResult{}, &cluster.TaskResult{Error: "no"}
	suspend, restore := cluster.Task{Kind: cluster.TaskSuspend, Memory: true}, cluster.Task{Kind: cluster.TaskRestoreSnapshot}
	for name, tc := range map[string]struct {
		task              cluster.Task
		result            *cluster.TaskResult
		offline, rebooted bool
		want              string
	}{
		"a suspension is no crash":         {task: suspend, want: "open running/running gen 1"},
		"suspended":                        {task: suspend, result: ok, want: "stopped/stopped gen 1 suspended"},
		"no boot before the result":        {task: suspend, rebooted: true, want: "open running/running gen 1"},
		"suspended before the boot":        {task: suspend, result: ok, rebooted: true, want: "stopped/stopped gen 1 suspended"},
		"a suspension waits for its node":  {task: suspend, offline: true, want: "open running/running gen 1"},
		"unless it is cancelled":           {task: cluster.Task{Kind: cluster.TaskSuspend, Cancel: true}, offline: true, want: "running/running gen 1"},
		"a backup does not":                {task: cluster.Task{Kind: cluster.TaskBackup}, offline: true, want: "running/running gen 1"},
		"an end during a backup is seen":   {task: cluster.Task{Kind: cluster.TaskBackup}, want: "open stopped/stopped gen 1"},
		"a restore starts it again":        {task: restore, result: ok, want: "stopped/running gen 2"},
		"a failed rebuild starts it again": {task: cluster.Task{Kind: cluster.TaskRestoreSnapshot, Rebuild: &cluster.Rebuild{}}, result: failed, want: "stopped/running gen 2"},
		"and so does a failed undo":        {task: cluster.Task{Kind: cluster.TaskRestoreSnapshot, Snapshot: cluster.UndoSnapshot}, result: failed, want: "stopped/running gen 2"},
		"a failed restore changes nothing": {task: restore, result: failed, want: "running/running gen 1"},
	} {
		now := time.Unix(1e9, 0)
		c := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, RunGen: 1, State: cluster.ContainerRunning, Want: cluster.WantRunning, BootID: "a", Spec: cluster.Spec{OnBoot: true}}
		c.Snapshots = []cluster.Snapshot{{Name: cluster.UndoSnapshot, RootOnly: true}}
		c.OpenTask(tc.task, now)
		n := cluster.Node{Name: "n1", State: cluster.NodeOnline, BootID: "a"}
		if tc.offline {
			n.State = cluster.NodeOffline
		}
		if tc.rebooted {
			n.BootID = "b"
		}
		r := &session.Report{BootID: n.BootID, Tasks: map[string]session.TaskReport{"101": {ID: c.Task.ID, Result: tc.result}},
			Copies: []session.CopyReport{{CopyInfo: cluster.CopyInfo{CTID: "101", Epoch: 1, State: cluster.CopyStopped}, RunGen: 1}}}
		c = observe(c, n, nil, r.Index(), now).c
		got := fmt.Sprintf("%s/%s gen %d", c.State, c.Want, c.RunGen)
		if c.Task.Open {
			got = "open " + got
		}
		if c.IsSuspended() {
			got += " suspended"
		}
		if got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestRebuildThatWasCancelledTooLate(t *testing.T) {
	now := time.Unix(1e9, 0)
	c := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, RunGen: 1, State: cluster.ContainerRunning, Want: cluster.WantRunning, BootID: "a", Spec: cluster.Spec{Template: "old"}}
	c.OpenTask(cluster.Task{Kind: cluster.TaskRestoreSnapshot, Rebuild: &cluster.Rebuild{Template: "new"}, Cancel: true}, now)
	n := cluster.Node{Name: "n1", State: cluster.NodeOffline, BootID: "a"}
	for range 2 {
		if c = observe(c, n, nil, nil, now).c; c.Task.Open || !c.SwapInDoubt() {
			t.Fatalf("the container is locked, or the former root may be pruned: %+v", c)
		}
	}
	r := &session.Report{BootID: n.BootID, Tasks: map[string]session.TaskReport{"101": {ID: c.Task.ID, Result: &cluster.TaskResult{}}}}
	r.Copies = []session.CopyReport{{CTID: "101", Epoch: 1, State: cluster.CopyStopped, RunGen: 1}}
	if c = observe(c, n, nil, r.Index(), now).c; c.Want != cluster.WantRunning { // its report precedes its record
		t.Fatalf("the task's shutdown counts as an exit: %+v", c)
	}
	n.State, n.Info.Tasks = cluster.NodeOnline, true
	recordtest.State(t, func(tx *store.Tx) {
		tx.Nodes().Put(n)
		if err := record.Unlocked(tx, c); err == nil {
			t.Error("another task or a migration may take the place of this one")
		}
	})
	for range 2 {
		c = observe(c, n, nil, r.Index(), now).c
	}
	if _, ok := c.FindSnapshot(cluster.UndoSnapshot); !ok || c.Task.Open || c.Spec.Template != "new" || c.RunGen != 2 {
		t.Errorf("its node has exchanged the roots, and the record is %+v", c)
	}
}

func TestCancelledRebuildOutlastsOtherTasks(t *testing.T) {
	now, n2 := time.Unix(1e9, 0), cluster.Node{Name: "n2", State: cluster.NodeOnline, BootID: "b", Info: cluster.NodeInfo{Tasks: true}}
	c := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, State: cluster.ContainerStopped, Want: cluster.WantStopped, Spec: cluster.Spec{Storage: "nfs"}}
	c.OpenTask(cluster.Task{Kind: cluster.TaskRestoreSnapshot, Rebuild: &cluster.Rebuild{Template: "new"}, Cancel: true}, now)
	c = observe(c, cluster.Node{Name: "n1", State: cluster.NodeOffline}, nil, nil, now).c

	c.BeginRecovery("n2", cluster.Task{Kind: cluster.TaskImport, Source: cluster.BackupRef{ID: "b"}}, now)
	if endRecovery(&c, n2, cluster.TaskResult{Error: "no"}, now); !c.SwapInDoubt() || c.LastRestore.Error != "no" {
		t.Errorf("after a failed recovery: %+v", c)
	}
	old := n2.Info
	if old.Features.Format = cluster.Format5; !strings.Contains(c.Requirements().UnmetBy(old), "cancelled rebuild") {
		t.Error("an agent that cannot put its root back may take it over")
	}

	failover.Give(&c, n2, now)
	st := recordtest.State(t, func(tx *store.Tx) { tx.Nodes().Put(n2) })
	snapshot := func() error { return record.CanOpenTask(st, st.Migrations(), c, n2, cluster.TaskSnapshot) }
	if err := snapshot(); err == nil || !strings.Contains(err.Error(), "taken it over") {
		t.Errorf("a snapshot before the takeover: %v", err)
	}
	r := &session.Report{BootID: n2.BootID, Copies: []session.CopyReport{{CTID: "101", Epoch: c.Epoch, State: cluster.CopyStopped, RunGen: c.RunGen}}}
	if c = observe(c, n2, nil, r.Index(), now).c; snapshot() != nil {
		t.Errorf("a snapshot after it: %v", snapshot())
	}
}

func TestTaskWaitsForALateDisk(t *testing.T) {
	now, n := time.Unix(1e9, 0), cluster.Node{Name: "n1", State: cluster.NodeOnline, BootID: "b"}
	c := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, RunGen: 1, State: cluster.ContainerRunning, Want: cluster.WantRunning, BootID: "a", Spec: cluster.Spec{OnBoot: true}}
	c.OpenTask(cluster.Task{Kind: cluster.TaskRestoreSnapshot, Rebuild: &cluster.Rebuild{Template: "new"}}, now)
	result := &cluster.TaskResult{Error: "no disk", Diagnostic: cluster.Diagnostic{Code: "task-in-doubt"}}
	r := &session.Report{BootID: n.BootID, Tasks: map[string]session.TaskReport{"101": {ID: c.Task.ID, Result: result}}}
	r.Inventory.Lacks = map[string]cluster.Epoch{"101": 1}
	passes := func() {
		for range 3 {
			now = now.Add(time.Minute)
			c = observe(c, n, nil, r.Index(), now).c
		}
	}
	if passes(); !c.SwapInDoubt() || !c.Missing || c.RunGen != 1 {
		t.Fatalf("the former root may be pruned, or it is started: %+v", c)
	}
	recordtest.State(t, func(tx *store.Tx) {
		tx.Nodes().Put(n)
		if err := record.Unlocked(tx, c); err != nil {
			t.Errorf("there is no way out if the disk is lost: %v", err)
		}
	})
	*result, r.Inventory.Lacks = cluster.TaskResult{}, nil
	r.Copies = []session.CopyReport{{CTID: "101", Epoch: 1, State: cluster.CopyStopped, RunGen: 1}}
	if passes(); len(c.Snapshots) != 1 || c.Spec.Template != "new" || c.Missing || c.StartFailed() || c.Want != cluster.WantRunning {
		t.Errorf("with its disk: %+v", c)
	}
}

func TestNoStartWhileAVolumeLeaves(t *testing.T) {
	now, n := time.Unix(1e9, 0), cluster.Node{Name: "n1", State: cluster.NodeOnline, BootID: "b"}
	for _, task := range []cluster.Task{{Kind: cluster.TaskMoveVolume, To: "102"}, {Kind: cluster.TaskDeleteVolume}} {
		c := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, RunGen: 1, Failed: 1, State: cluster.ContainerStopped, Want: cluster.WantRunning, BootID: "a", Spec: cluster.Spec{OnBoot: true}}
		task.Volume = &cluster.Volume{Name: "data"}
		c.OpenTask(task, now)
		if c = observe(c, n, nil, nil, now).c; c.RunGen != 1 {
			t.Errorf("the host's boot starts it during a %s", task.Kind)
		}
	}
}

func TestBackupBringsItsTemplate(t *testing.T) {
	c := cluster.Container{CTID: "101", Node: "n1", State: cluster.ContainerStopped, Digest: "a2", Spec: cluster.Spec{Template: "app2"}}
	c.BeginRecovery("n2", cluster.Task{Kind: cluster.TaskImport, Source: cluster.BackupRef{ID: "b"}}, c.Created)
	endRecovery(&c, cluster.Node{Name: "n2"}, cluster.TaskResult{Template: "app1"}, c.Created)
	if c.Spec.Template != "app1" || c.Digest != "" || !strings.Contains(c.Task.Warning, "template app1") {
		t.Errorf("%s, %q, %q", c.Spec.Template, c.Digest, c.Task.Warning)
	}
}

// The halves of a move that is in doubt are opened again in two steps, and the leader may change between them.
func TestGiverWaitsForAReceiverInDoubt(t *testing.T) {
	now, v := time.Unix(1e9, 0), &cluster.Volume{Name: "data"}
	giver, receiver := cluster.Container{CTID: "101", Node: "n1"}, cluster.Container{CTID: "102", Node: "n1"}
	giver.OpenTask(cluster.Task{Kind: cluster.TaskMoveVolume, Volume: v, To: "102", Cancel: true}, now)
	receiver.OpenTask(cluster.Task{Kind: cluster.TaskMoveVolume, Volume: v, From: "101", Cancel: true}, now)
	receiver = observe(receiver, cluster.Node{Name: "n1", State: cluster.NodeOffline}, nil, nil, now).c
	recordtest.State(t, func(tx *store.Tx) {
		tx.Containers().Put(giver)
		tx.Containers().Put(receiver)
		settleGiver(tx, "101", now)
		giver, _ = tx.Containers().Get("101")
		receiver, _ = tx.Containers().Get("102")
	})
	if !giver.Task.Open || !receiver.Task.Open {
		t.Errorf("both may keep the volume: %+v, %+v", giver.Task, receiver.Task)
	}
}
