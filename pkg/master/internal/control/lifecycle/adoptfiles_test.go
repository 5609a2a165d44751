package lifecycle

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// A node prunes the files of a task that has failed, unless that is in doubt or unlisted.
func TestRestoreKeepsWhatAnOpenTaskHasMade(t *testing.T) {
	st := recordtest.State(t, func(tx *store.Tx) { tx.SetMeta(store.Meta{Format: cluster.Format6}) })
	ended := func(task cluster.Task, code string) cluster.Task {
		if task.ID = 50; code != "" {
			task.Error, task.Diagnostic.Code = "no verdict", code
		}
		return task
	}
	find := func(task cluster.Task, earlier cluster.TaskRange, noted *cluster.Task) cluster.Container {
		c, r := restored(), reporting("b1")
		c.IDBase, c.Spec = takeover.FirstID, cluster.Spec{Template: "t", Resources: cluster.Resources{CPUMilli: 1000, MemoryBytes: 1 << 30, DiskBytes: 1 << 30}}
		if rec := c; noted != nil {
			rec.Task = *noted
			r.Inventory.Records = map[string][]cluster.CopyRecord{"101": {{CTID: "101", Epoch: 4, Role: cluster.HeldWithoutRoot, Container: &rec}}}
		}
		c.Task, c.Unlisted = task, earlier
		next, _, _ := new(Controller).Find(st, c, adoptNodes[:1], session.Snapshot{Since: adoptNow, Nodes: map[string]*session.Report{"n1": r}}, adoptNow)
		if next.Adopt {
			t.Fatal(next.Reason)
		}
		return next
	}
	keeps := func(c cluster.Container, id uint64) bool { return c.Unlisted.After < id && id < c.Unlisted.Before }
	rebuild, none := cluster.Task{Kind: cluster.TaskRestoreSnapshot, Rebuild: &cluster.Rebuild{}}, cluster.TaskRange{}
	for _, task := range []cluster.Task{rebuild, {Kind: cluster.TaskRestoreSnapshot, Memory: true}, {Kind: cluster.TaskDeleteVolume, Volume: &cluster.Volume{Name: "d"}}} {
		if c := find(ended(task, cluster.CodeSuperseded), none, new(ended(task, cluster.CodeTaskInDoubt))); !c.TaskInDoubt() {
			t.Errorf("its node has yet to end a %s: %+v", task.Title(), c.Task)
		}
	}
	cut := ended(rebuild, cluster.CodeSuperseded)
	if c := find(cut, none, new(ended(rebuild, ""))); c.Task.Error != "" || keeps(c, 50) {
		t.Errorf("its node has ended it: %+v, %+v", c.Task, c.Unlisted)
	}
	for when, noted := range map[string]*cluster.Task{"its host is lost": nil, "its node has not noted it": {ID: 40}} {
		if c := find(cut, none, noted); !keeps(c, 50) || keeps(c, 40) || !strings.Contains(c.Task.Error, "50.*") {
			t.Errorf("%s: %+v, %q", when, c.Unlisted, c.Task.Error)
		}
	}
	if c := find(ended(rebuild, cluster.CodeTaskInDoubt), none, nil); !keeps(c, 50) {
		t.Errorf("it was in doubt, and its host is lost: %+v", c.Unlisted)
	}
	if c := find(ended(rebuild, ""), cluster.TaskRange{After: 10, Before: 20}, nil); !keeps(c, 15) || !keeps(c, 60) {
		t.Errorf("a second restore: %+v", c.Unlisted)
	}
}
