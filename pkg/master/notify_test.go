package master

import (
	"fmt"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/notify"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The target's secrets cannot be opened, so each attempt fails before it reaches the network.
func TestNotificationsAreGivenUp(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		fail := func(node, why string, pending int) {
			w.t.Helper()
			w.beginBackup(node, 0)
			w.reportTask(node, &vzpb.TaskReport{ResultJson: fmt.Appendf(nil, `{"error": %q}`, why)})
			if got := notify.Pending(w.state(), "ops"); len(got) != pending || pending > 0 && got[0].Detail != why || len(notify.Pending(w.state(), "other")) > 0 {
				w.t.Fatalf("after %q: %+v", why, got)
			}
		}
		fail("n2", "before the target", 0)
		w.must(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			tx.NotifyTargets().Put(cluster.NotifyTarget{Name: "ops", Topics: cluster.Topics(), Since: time.Now()})
			tx.NotifyTargets().Put(cluster.NotifyTarget{Name: "other", Topics: []cluster.Topic{cluster.TopicFailover}})
			return nil
		}))
		fail("n1", cluster.TaskCancelled, 0)
		fail("n1", "first", 1)
		fail("n1", "second", 1)
		w.wantFinding("notification-failed", true)
		w.must(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			d := notify.Pending(tx.State(), "ops")[0]
			d.Queued = d.Queued.Add(-24 * time.Hour)
			tx.Deliveries().Put(d)
			return nil
		}))
		if w.settle(time.Minute); len(notify.Pending(w.state(), "ops")) > 0 {
			w.t.Error("it is still tried after a day")
		}
		if w.must(w.c.RemoveNotifyTarget(w.ctx, &vzpb.RemoveNotifyTargetRequest{OpKey: w.opKey(), Name: "ops"})); w.state().Deliveries().Len() > 0 {
			w.t.Error("a delivery outlives its target")
		}
	})
}
