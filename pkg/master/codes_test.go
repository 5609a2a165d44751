package master

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestRefusalsHaveCodesAtEveryMaster(t *testing.T) {
	withClient(t, 3, []string{"n1"}, func(w *world, admin vzpb.ClusterClient) {
		addressed := func(s *cluster.Spec) { s.Protect, s.Net.Addresses = true, []string{"10.9.0.5/24"} }
		create := func(name string, edit func(*cluster.Spec)) error {
			_, err := admin.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: name, SpecJson: spec(edit)})
			return err
		}
		w.succeeds(nil, create("101", addressed))
		w.settle(2 * time.Second)
		for i := range 3 {
			var done func()
			admin, done = w.client(i)
			_, protected := admin.DestroyContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "101"})
			for want, err := range map[cluster.Diagnostic]error{
				cluster.Diagnose(cluster.CodeProtected, cluster.ContainerRef("101")): protected,
				cluster.Diagnose(cluster.CodeExists, cluster.ContainerRef("101")):    create("101", func(*cluster.Spec) {}),
				{Code: cluster.CodeInUse, Field: "ipadd", Value: "10.9.0.5/24"}:      create("b", addressed),
				{Code: cluster.CodeNoRoom}: create("b", func(s *cluster.Spec) { s.Resources.MemoryBytes = 1 << 45 }),
			} {
				if got := diag.Of(err); got != want {
					w.t.Errorf("master %d: %v: %+v, want %+v", i, err, got, want)
				}
			}
			done()
		}
	})
}

func TestCodesOfAgentsAreStoredFromFormat6(t *testing.T) {
	for _, format := range []int{cluster.Format5, cluster.Format6} {
		withClient(t, 1, []string{"n1", "n2"}, func(w *world, admin vzpb.ClusterClient) {
			ctid, moved := w.running(admin, "a", "n1"), w.running(admin, "b", "n1")
			w.stall("n2", "target/prepare")
			id := w.queued(admin, moved, "n2")
			w.settle(time.Second + time.Millisecond) // the leader raises the format again at a full second
			w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
				meta := tx.Meta()
				meta.Format = format
				tx.SetMeta(meta)
				return nil
			}))
			a, gen := w.agents["n1"], w.container(ctid).RunGen
			a.do(func() {
				cp := a.copy(ctid, cluster.CopyRunning)
				cp.State, cp.Error, cp.ErrorCode, cp.ErrorGen = string(cluster.CopyStopped), "apply: lorem", cluster.CodeInitFailed, gen
			})
			w.stall("n2", "target/aborting")
			w.succeeds(admin.CancelJob(w.ctx, &vzpb.CancelJobRequest{OpKey: w.opKey(), Id: "migration/" + id}))
			target := w.agents["n2"]
			target.do(func() {
				target.migrations[id] = &vzpb.MigrationReport{Id: id, Role: "target", Error: "lorem", ErrorCode: cluster.CodeCleanupFailed}
			})
			w.settle(500 * time.Millisecond)
			c, stored := w.container(ctid), format == cluster.Format6
			m, _ := w.state().Migrations().Get(id)
			if !c.StartFailed() || (c.Diagnostic.Code == cluster.CodeInitFailed) != stored {
				w.t.Errorf("format %d: %+v", format, c)
			}
			if (m.Diagnostic.Code == cluster.CodeCancelled) != stored || (m.CleanupError() != "") != stored {
				w.t.Errorf("format %d: %+v", format, m)
			}
			a.do(func() { a.copy(ctid, cluster.CopyStopped).Error = "" }) // else it would be taken for that of the spec, which has the same number
			w.settle(time.Second)
			w.succeeds(admin.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: ctid}))
			if w.settle(2 * time.Second); w.container(ctid).Diagnostic.Code != "" {
				w.t.Error("the diagnostic has outlived its order")
			}
		})
	}
}
