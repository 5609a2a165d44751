package master

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestThrottleIsTheDefault(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		w.running(c, "web", "n1")
		throttles := func(asked *bool) bool {
			r, err := c.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "web", DryRun: true, Throttle: asked})
			if err != nil {
				w.t.Fatal(err)
			}
			return decodeJSON[cluster.Migration](w.t, r.Json).Throttle
		}
		if !throttles(nil) || throttles(new(false)) {
			w.t.Error("it is not the default, or cannot be turned off")
		}
		w.settle(time.Millisecond) // the leader raises the format again at a full second
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			meta := tx.Meta()
			meta.Format = cluster.Format4
			tx.SetMeta(meta)
			return nil
		}))
		if throttles(nil) || !throttles(new(true)) {
			w.t.Error("beside older masters, which forward false as unset, only true may turn it on")
		}
		off := &vzpb.SetRebalanceRequest{OpKey: w.opKey(), SettingsJson: []byte(`{"no_throttle":true}`), Fields: []string{cluster.FieldNoThrottle}}
		wantCode(w.t, "a setting that older masters would drop", errOf(c.SetRebalance(w.ctx, off)), codes.FailedPrecondition)
		off.SettingsJson, off.Fields = []byte(`{"downtime":1000000000}`), []string{cluster.FieldDowntime}
		wantCode(w.t, "another one", errOf(c.SetRebalance(w.ctx, off)), codes.FailedPrecondition)
	})
}

// The CLIs before format 5 send --throttle=false as an unset field, which their successors send for the default.
func TestUnsetThrottleByClient(t *testing.T) {
	const uuid = "5f0c2a52-3d0e-4c3b-9c57-0d1b6a7e8f90"
	withClient(t, 3, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		w.running(c, "web", "n1")
		for i := range 3 { // two of them forward
			c, done := w.client(i)
			defer done()
			for _, client := range []struct {
				name, key, mode string
				ctx             context.Context
				want            bool
			}{
				{"an old CLI", uuid, cluster.ModeAuto, w.ctx, false},
				{"the first pkg/client with a mode and its caller's key", "mine", cluster.ModePreCopy, w.ctx, true},
				{"an old CLI with a list", uuid + ".12", cluster.ModeAuto, w.ctx, false},
				{"the first pkg/client", uuid, "", w.ctx, true},
				{"the first pkg/client with a mode", rand.Text(), cluster.ModeAuto, w.ctx, true},
				{"pkg/client and REST", uuid, cluster.ModeAuto, release.Announce(w.ctx), true},
			} {
				r := must(c.Migrate(client.ctx, &vzpb.MigrateRequest{OpKey: client.key, Name: "web", Mode: client.mode, DryRun: true}))
				if got := decodeJSON[cluster.Migration](w.t, r.Json).Throttle; got != client.want {
					w.t.Errorf("%s at master %d: throttle is %v", client.name, i, got)
				}
			}
		}
	})
}

func TestEvacuationsThrottle(t *testing.T) {
	for _, off := range []bool{false, true} {
		withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
			w.running(c, "web", "n1")
			w.succeeds(c.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, Options: &vzpb.MaintenanceOptions{NoThrottle: off}}))
			w.settle(time.Minute)
			if m := w.migration("1"); m.Job == "" || m.Throttle == off || m.KeepGoal {
				w.t.Errorf("with no_throttle %v: %+v", off, m)
			}
		})
	}
}

// The agents here know no [cluster.Migration.KeepGoal], so an automatic move gets the goal as its limit. An approved one has none.
func TestPlansOfOldAgentsKeepTheGoal(t *testing.T) {
	for mode, limit := range map[cluster.RebalanceMode]time.Duration{cluster.RebalanceAuto: time.Second, cluster.RebalanceAdvise: 0} {
		inWorldOf(t, 1, []string{"n1", "n2"}, func(_ int, c *Config) { c.Leases, c.Downtime = slowLeases, time.Second }, func(w *world) {
			w.burning(4, func(node string, _ int) func(time.Time) float64 {
				return func(time.Time) float64 { return map[string]float64{"n1": 1}[node] }
			})
			auto := mode == cluster.RebalanceAuto
			w.rebalance(cluster.Rebalance{Mode: mode, NoThrottle: !auto}, cluster.FieldMode, cluster.FieldNoThrottle)
			if w.settle(10 * time.Minute); !auto {
				c, done := w.client(0)
				defer done()
				w.succeeds(c.ControlPlan(w.ctx, &vzpb.ControlPlanRequest{OpKey: w.opKey(), Action: "approve"}))
				w.settle(time.Minute)
			}
			if m := w.migration("1"); m.Plan == "" || m.MaxDowntime != limit || m.KeepGoal || m.Throttle != auto {
				w.t.Errorf("%s: %+v", mode, m)
			}
		})
	}
}
