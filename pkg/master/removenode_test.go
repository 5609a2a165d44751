package master

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// An earlier agent stops reporting a copy when it begins to delete it, so its silence proves nothing.
func TestRemovalTrustsOnlyAgentsThatListRemains(t *testing.T) {
	for _, remains := range []bool{true, false} {
		t.Run(fmt.Sprint(remains), func(t *testing.T) {
			withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
				ctid, a := w.running(c, "web", "n2"), w.agents["n2"]
				epoch := uint64(0)
				a.do(func() { epoch = a.copy(ctid, cluster.CopyRunning).Epoch })
				_, err := w.migrate(c, "web", "n1")
				w.succeeds(nil, err)
				w.settle(10 * time.Second)
				a.do(func() {
					a.remains, a.keeps = remains, true
					a.copies = []*vzpb.CopyReport{{Ctid: ctid, Epoch: epoch, State: string(cluster.CopyRetired)}}
				})
				w.settle(3 * time.Second)
				defer time.AfterFunc(2*time.Second, func() { a.do(func() { a.copies = nil }) }).Stop()

				r, err := c.RemoveNode(w.ctx, &vzpb.RemoveNodeRequest{OpKey: w.opKey(), Name: "n2"})
				w.succeeds(nil, err)
				if slices.Contains(r.CopiesLeft, ctid) == remains {
					w.t.Errorf("copies left: %v", r.CopiesLeft)
				}
			})
		})
	}
}

func TestRemovalKeepsAContainerWhoseRootIsOutOfPlace(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		const old = "/nfs/101/snapshots/5.restore/old"
		w.share()
		a := w.agents["n2"]
		a.do(func() {
			a.info.Features.Format = cluster.Format6
			a.surveyed = []cluster.StorageDirectory{{CTID: "101", Path: "/nfs/101", Epoch: 1, HalfSwapped: old}}
		})
		w.stop("n1")
		w.settle(time.Minute)
		w.store(1, func(tx *store.Tx, _ int64) {
			tx.Containers().Put(cluster.Container{CTID: "101", Node: "n1", Epoch: 1, State: cluster.ContainerStopped, Want: cluster.WantStopped, Spec: cluster.Spec{Storage: "nfs"}})
		})
		w.refusedFor(old, errOf(c.RemoveNode(w.ctx, &vzpb.RemoveNodeRequest{OpKey: w.opKey(), Name: "n1", Force: true})))
	})
}
