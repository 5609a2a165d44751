package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestPlannersKnowSharedStorage(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3", "n4"}, func(w *world, c vzpb.ClusterClient) {
		w.share()
		w.agents["n2"].do(func() { w.agents["n2"].info.Storage = nil })
		w.agents["n3"].do(func() { w.agents["n3"].info.Storage[0].ID = "another" })
		for _, name := range []string{"a", "b", "c", "d"} {
			w.succeeds(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: name, On: "n1", SpecJson: spec(func(s *cluster.Spec) { s.Storage = "nfs" })}))
			w.succeeds(c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: name}))
		}
		w.settle(3 * time.Second)
		r, err := c.Rebalance(w.ctx, &vzpb.RebalanceRequest{DryRun: true})
		w.succeeds(r, err)
		if steps := decodeJSON[cluster.Plan](w.t, r.Json).Steps; len(steps) == 0 || slices.ContainsFunc(steps, func(s cluster.PlanStep) bool { return s.To != "n4" }) {
			w.t.Errorf("only n4 reaches the disks, and the plan is %+v", steps)
		}
		why, err := c.ExplainPlacement(w.ctx, &vzpb.ExplainPlacementRequest{Name: "a"})
		w.succeeds(why, err)
		if text := decodeJSON[cluster.Placement](w.t, why.Json).Text; !strings.Contains(text, "no storage nfs") || !strings.Contains(text, "another storage nfs") {
			w.t.Errorf("--why says %q", text)
		}
	})
}

func TestResizeInAPool(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		w.succeeds(c.LabelNode(w.ctx, &vzpb.LabelNodeRequest{OpKey: w.opKey(), Name: "n1", Set: map[string]string{cluster.PoolLabel: "db"}}))
		w.succeeds(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "a", SpecJson: spec(func(s *cluster.Spec) { s.Rules.Pool = "db" })}))
		w.succeeds(c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "a", Fields: []string{cluster.FieldMemory},
			SpecJson: spec(func(s *cluster.Spec) { s.Resources.MemoryBytes *= 2 })}))
	})
}

func TestRefusalsAreTyped(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		ctid := w.running(c, "web", "n1")
		for _, tc := range []struct {
			says      string
			retryable bool
			edit      func(*cluster.Spec)
		}{
			{"memory", true, func(s *cluster.Spec) { s.Resources.MemoryBytes = 1 << 45 }},
			{"pool", false, func(s *cluster.Spec) { s.Rules.Pool = "db" }},
			{"storage", false, func(s *cluster.Spec) { s.Storage = "nfs" }},
			{"--mode restart", false, func(s *cluster.Spec) { s.FullSandbox = true }},
		} {
			for _, target := range []string{"", "n2"} {
				term, ct := w.leader().api.Term(), w.container(ctid)
				tc.edit(&ct.Spec)
				err := term.Allocator.Preview(w.ctx, func(tx *placement.Txn) error {
					_, err := term.Queue.Check(tx, ct, migration.Request{Target: target}, time.Now())
					return err
				})
				if !rpcerr.Refused(err) || rpcerr.Retryable(err) != tc.retryable || !strings.Contains(err.Error(), tc.says) {
					w.t.Errorf("%s, target %q: %#v", tc.says, target, err)
				}
			}
		}
	})
}

// With many small containers on one node no single move gains enough. The answer names a setting that yields a plan.
func TestRebalanceSaysWhyNothingMoves(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3"}, func(w *world, c vzpb.ClusterClient) {
		w.succeeds(c.CreateBatch(w.ctx, &vzpb.CreateBatchRequest{OpKey: w.opKey(), Name: "ct", On: "n1", Count: 91, Start: true,
			SpecJson: spec(small, func(s *cluster.Spec) { s.Resources.MemoryBytes = 16 << 20 })}))
		w.settle(5 * time.Second)
		plan := func(gain float64) cluster.Plan {
			r, err := c.Rebalance(w.ctx, &vzpb.RebalanceRequest{DryRun: true, MinGain: gain})
			w.succeeds(r, err)
			return decodeJSON[cluster.Plan](w.t, r.Json)
		}
		reason, gain := plan(0).Reason, 0.0
		_, advice, _ := strings.Cut(reason, "with --min-gain ")
		if _, err := fmt.Sscanf(advice, "%g,", &gain); err != nil || len(plan(gain).Steps) == 0 {
			w.t.Errorf("%q does not lead to a plan", reason)
		}
	})
}
