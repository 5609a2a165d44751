package master

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (w *world) keepInPlace(c vzpb.ClusterClient, name string) error {
	_, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: name, Fields: []string{cluster.FieldNoRebalance},
		SpecJson: spec(func(s *cluster.Spec) { s.NoRebalance = true })})
	return err
}

func TestNoRebalance(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		names := []string{"a", "b", "c", "d"}
		for _, name := range names {
			w.running(c, name, "n1")
		}
		proposed, err := c.ProposeRebalance(w.ctx, &vzpb.RebalanceRequest{OpKey: w.opKey()})
		if err != nil || len(decodeJSON[cluster.Plan](w.t, proposed.Json).Steps) == 0 {
			w.t.Fatalf("no plan to begin with: %v", err)
		}
		for _, name := range names {
			wantCode(w.t, "set", w.keepInPlace(c, name), codes.OK)
		}
		_, err = c.ControlPlan(w.ctx, &vzpb.ControlPlanRequest{OpKey: w.opKey(), Action: "approve"})
		wantCode(w.t, "approve the older plan", err, codes.OK)
		w.rebalance(cluster.Rebalance{Mode: cluster.RebalanceAuto}, cluster.FieldMode)
		w.settle(10 * time.Minute)
		r, err := c.Rebalance(w.ctx, &vzpb.RebalanceRequest{OpKey: w.opKey(), DryRun: true})
		if err != nil || len(decodeJSON[cluster.Plan](w.t, r.Json).Steps) != 0 || w.state().Migrations().Len() != 0 {
			w.t.Fatalf("%d moves were made; plan: %s, %v", w.state().Migrations().Len(), r.GetJson(), err)
		}

		_, err = c.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}})
		wantCode(w.t, "evacuate", err, codes.OK)
		w.settle(time.Minute)
		for ct := range w.state().Containers().All() {
			if ct.Node != "n2" {
				w.t.Errorf("the evacuation left %s on %s", ct.Name, ct.Node)
			}
		}
	})
}

func TestNoRebalanceWaitsForItsFormat(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		w.running(c, "web", "n1")
		w.settle(time.Millisecond) // the leader raises the format again at a full second
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			meta := tx.Meta()
			meta.Format = cluster.Format4
			tx.SetMeta(meta)
			return nil
		}))
		wantCode(w.t, "set", w.keepInPlace(c, "web"), codes.FailedPrecondition)
	})
}
