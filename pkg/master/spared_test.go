package master

import (
	"slices"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestUpgradedNodePrunesAndSpares(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		n2 := w.agents["n2"]
		n2.do(func() { n2.info.Features.Format = cluster.Format6 })
		c := w.container(w.ct["n1"])
		for _, spared := range [][]cluster.SparedBackup{{{ID: "0123abcd", CTID: c.CTID, Created: c.Created, Why: cluster.SparedFiles}}, nil} {
			w.beginBackup("n1", 1)
			w.endBackup("n1")
			if p := w.ordered(); p.Node != "n2" || !slices.Equal(p.Pinned, []string{w.container(c.CTID).LastBackup.ID}) {
				w.t.Fatalf("%+v", p)
			}
			w.endPrune(cluster.PruneResult{Applied: 1, Spared: spared})
			w.wantFinding("backup-spared", spared != nil)
		}
	})
}

func TestEachSettingOfAScheduleIsLater(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		policy := func() {
			w.must(w.c.SetBackupPolicy(w.ctx, &vzpb.BackupPolicyRequest{OpKey: w.opKey(), Repository: "r", Schedule: "@yearly"}))
		}
		own := func() { w.schedule("n1", "r") }
		back := func() {
			w.must(w.c.SetBackupSchedule(w.ctx, &vzpb.RepositoryRequest{OpKey: w.opKey(), Name: w.ct["n1"]}))
		}
		skip := func() {
			w.must(w.c.SetBackupSchedule(w.ctx, &vzpb.RepositoryRequest{OpKey: w.opKey(), Name: w.ct["n1"], Skip: true}))
		}
		var former time.Time
		for i, set := range []func(){policy, policy, own, own, back, skip, back} {
			set()
			at := w.container(w.ct["n1"]).Backups.Set
			if w.settle(3 * time.Second); !at.After(former) || !w.container(w.ct["n1"]).Backups.Set.Equal(at) {
				w.t.Fatalf("step %d: %v follows %v", i, at, former)
			}
			former = at
		}
	})
}
