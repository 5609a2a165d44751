package master

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (w *world) twinsPolicy(node string, p cluster.TwinsPolicy) {
	a := w.agents[node]
	a.do(func() { a.info.Twins = p })
	w.settle(2 * time.Second)
}

// movedBefore stores a past move of a container whose freeze is counted as 2 s without twins, and as 0.1 s with them.
func (w *world) movedBefore(name string, ago time.Duration, stats cluster.MigrationStats) {
	w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
		c, _ := tx.FindContainer(name)
		stats.Work = cluster.FreezeWork{Tasks: 8, State: 2 * time.Second, Twinned: 100 * time.Millisecond}
		then := time.Now().Add(-ago)
		tx.Migrations().Put(cluster.Migration{ID: fmt.Sprint(tx.Next(store.MigrationCounter)), CTID: c.CTID, Source: "n2", Target: "n1", Mode: cluster.ModeAuto,
			Phase: cluster.PhaseDone, Closed: true, Created: then, Changed: then, Stats: stats, Predicted: cluster.Prediction{Factor: 1}})
		return nil
	}))
}

func TestPredictionsCountWithTwins(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, admin vzpb.ClusterClient) {
		t := w.t
		const ms = time.Millisecond
		predict := func(order *bool) cluster.Prediction {
			r, err := admin.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "a", To: "n2", DryRun: true, Standby: order})
			w.succeeds(r, err)
			return decodeJSON[cluster.Migration](t, r.Json).Predicted
		}
		expect := func(what string, order *bool, likely bool) {
			t.Helper()
			p := predict(order)
			if way, _ := p.Of(cluster.ModePreCopy); p.Twins.Likely != likely || p.Frozen < p.Base/5 != likely || way.Frozen != p.Frozen {
				t.Errorf("%s: %+v", what, p)
			}
		}
		names := []string{"a", "b", "c"}
		for _, name := range names {
			w.running(admin, name, "n1")
			w.movedBefore(name, 9*time.Hour, cluster.MigrationStats{Expected: 2 * time.Second, Frozen: 4 * time.Second})
			w.movedBefore(name, 8*time.Hour, cluster.MigrationStats{Expected: 100 * ms, Frozen: 150 * ms, EarlyPause: 300 * ms, Twins: 8})
		}
		w.twinsPolicy("n1", cluster.TwinsAuto)
		expect("an old target", new(true), false)
		w.twinsPolicy("n2", cluster.TwinsNever)
		expect("where it pays", nil, true)
		expect("turned off", new(false), false)
		if p := predict(nil); p.Factor != 2 || math.Abs(p.Twins.Factor-3) > 1e-9 {
			t.Errorf("each kind of move has its own factor: %+v", p)
		}

		for order, likely := range map[*bool]bool{nil: true, new(false): false} {
			r, err := admin.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, DryRun: true, Options: &vzpb.MaintenanceOptions{Standby: order}})
			w.succeeds(r, err)
			if e := decodeJSON[cluster.Maintenance](t, r.Json).Moves[0].Estimate; e.Downtime < time.Second != likely {
				t.Errorf("an evacuation, with twins %t: %+v", likely, e)
			}
		}
		balanced := func() time.Duration {
			r, err := admin.Rebalance(w.ctx, &vzpb.RebalanceRequest{OpKey: w.opKey(), DryRun: true})
			w.succeeds(r, err)
			return decodeJSON[cluster.Plan](t, r.Json).Steps[0].Predicted.Frozen
		}
		with := balanced()
		w.twinsPolicy("n1", cluster.TwinsNever)
		if without := balanced(); with > without/5 {
			t.Errorf("rebalancing: %v with twins, %v without", with, without)
		}
		expect("unless ordered", nil, false)
		expect("ordered", new(true), true)

		w.twinsPolicy("n1", cluster.TwinsAuto)
		misfit := cluster.MigrationStats{Expected: 2 * time.Second, Frozen: time.Second, EarlyPause: 50 * ms, NoTwins: "a process has started"}
		w.movedBefore("a", 3*time.Hour, misfit)
		expect("one misfit", nil, true)
		w.movedBefore("a", 2*time.Hour, misfit)
		if p := predict(nil); p.Twins.Likely || !p.Twins.Misfits || p.Factor != 2 {
			t.Errorf("two misfits, which teach no factor: %+v", p)
		}
		w.movedBefore("a", time.Hour, cluster.MigrationStats{Expected: 100 * ms, Frozen: 300 * ms, EarlyPause: 50 * ms, Twins: 8})
		expect("they have fitted since", nil, true)
	})
}

func TestJobOrdersTwins(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, admin vzpb.ClusterClient) {
		w.running(admin, "a", "n1")
		w.succeeds(admin.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, Options: &vzpb.MaintenanceOptions{Standby: new(false)}}))
		w.settle(10 * time.Second)
		if all := slices.Collect(w.leader().store.View().Migrations().Values()); len(all) != 1 || all[0].Twins == nil || *all[0].Twins {
			w.t.Errorf("%+v", all)
		}
	})
}

func TestTwinsAreStoredFromFormat6(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, admin vzpb.ClusterClient) {
		w.settle(time.Second + time.Millisecond) // the leader raises the format again at a full second
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			meta := tx.Meta()
			meta.Format = cluster.Format5
			tx.SetMeta(meta)
			return nil
		}))
		n1 := w.agents["n1"]
		n1.do(func() { n1.info.Twins, n1.info.Features.Kernel = cluster.TwinsAuto, "6.16.0" })
		w.settle(500 * time.Millisecond)
		if info := w.node("n1").Info; info.Features.Kernel != "6.16.0" || info.Twins != "" {
			w.t.Errorf("format 5: %+v", info)
		}
		if _, err := admin.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, Options: &vzpb.MaintenanceOptions{Standby: new(false)}}); err == nil {
			w.t.Error("format 5 takes a job with --standby")
		}
		if w.settle(time.Minute); w.node("n1").Info.Twins != cluster.TwinsAuto {
			w.t.Error("format 6 has no policy")
		}
	})
}
