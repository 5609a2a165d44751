package master

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler/textfmt"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// onlyWithBMI2 gives the agents CPUID. Their flags stay alike.
func (w *world) onlyWithBMI2(node string) {
	for name, a := range w.agents {
		words := map[string]uint32{"7.0.ebx": 0}
		if name == node {
			words["7.0.ebx"] = 1 << 8
		}
		a.do(func() { a.info.Features.CPUID = words })
	}
}

func (w *world) exchange(c vzpb.ClusterClient, node string) cluster.Exchange {
	r, err := c.ListNodes(w.ctx, &vzpb.ListNodesRequest{Name: node})
	w.succeeds(r, err)
	return decodeJSON[cluster.Exchange](w.t, r.Nodes[0].ExchangeJson)
}

func TestUnlikeCPUs(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, admin vzpb.ClusterClient) {
		t := w.t
		const lacks = "the CPU of n1 lacks what that of n2 has: bmi2"
		for _, name := range []string{"a", "b", "c"} {
			w.running(admin, name, "n1")
		}
		if e := w.exchange(admin, "n2"); e.Group != 1 {
			t.Errorf("like hosts: %+v", e)
		}
		w.onlyWithBMI2("n2")
		w.settle(2 * time.Second)
		if e := w.exchange(admin, "n1"); !slices.Equal(e.To, []int{2}) || !slices.Equal(e.Obstacles, []cluster.Obstacle{{Group: 2, From: lacks}}) {
			t.Errorf("unlike hosts: %+v", e)
		}

		for mode, want := range map[string]string{cluster.ModeAuto: lacks, cluster.ModeRestart: ""} {
			r, err := admin.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "a", To: "n2", Mode: mode, DryRun: true})
			if w.succeeds(r, err); decodeJSON[cluster.Migration](t, r.Json).NoWayBack != want {
				t.Errorf("a dry run in the mode %s: %s", mode, r.Json)
			}
		}
		warnsOnce := func(what string, marked bool, warnings []string, diagnostics []cluster.Diagnostic) {
			t.Helper()
			at := slices.IndexFunc(diagnostics, func(d cluster.Diagnostic) bool { return d.Code == cluster.CodeOneWay })
			if !marked || at < 0 || !strings.HasSuffix(warnings[at], lacks) || strings.Count(strings.Join(warnings, ""), "no live way back") != 1 {
				t.Errorf("%s: marked: %t, warnings %q", what, marked, warnings)
			}
		}
		evacuation, err := admin.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, DryRun: true})
		w.succeeds(evacuation, err)
		job := decodeJSON[cluster.Maintenance](t, evacuation.Json)
		warnsOnce("evacuate", job.Moves[2].OneWay, job.Warnings, job.WarningDiagnostics)
		rolling, err := admin.PlanRolling(w.ctx, &vzpb.StartRollingRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, MaxUnavailable: 1})
		w.succeeds(rolling, err)
		job = decodeJSON[[]cluster.Maintenance](t, rolling.EvacuationsJson)[0]
		warnsOnce("rolling", job.Moves[0].OneWay, job.Warnings, job.WarningDiagnostics)
		balanced, err := admin.Rebalance(w.ctx, &vzpb.RebalanceRequest{OpKey: w.opKey(), DryRun: true})
		w.succeeds(balanced, err)
		plan := decodeJSON[cluster.Plan](t, balanced.Json)
		warnsOnce("rebalance", len(plan.Steps) > 0 && plan.Steps[0].OneWay, plan.Warnings, plan.WarningDiagnostics)

		w.succeeds(w.migrate(admin, "a", "n2"))
		w.settle(10 * time.Second)
		if _, err := w.migrate(admin, "a", "n1"); err == nil || !strings.Contains(err.Error(), lacks) {
			t.Errorf("the way back: %v", err)
		}
		dump, err := admin.Dump(w.ctx, &vzpb.DumpRequest{Revision: cluster.DumpRevision})
		w.succeeds(dump, err)
		piece, err := dump.Recv()
		w.succeeds(piece, err)
		if s, err := textfmt.Read(strings.NewReader(string(piece.Data))); err != nil || s.Nodes[1].Features.CPUID["7.0.ebx"] != 1<<8 {
			t.Errorf("the dump: %v\n%s", err, piece.Data)
		}
	})
}

func TestCPUIDIsStoredFromFormat6(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, admin vzpb.ClusterClient) {
		w.running(admin, "a", "n1")
		w.settle(time.Second + time.Millisecond) // the leader raises the format again at a full second
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			meta := tx.Meta()
			meta.Format = cluster.Format5
			tx.SetMeta(meta)
			return nil
		}))
		w.onlyWithBMI2("n2")
		n2 := w.agents["n2"]
		n2.do(func() { n2.info.Features.Kernel = "6.16.0" })
		w.settle(500 * time.Millisecond)
		if f := w.node("n2").Info.Features; f.Kernel != "6.16.0" || f.CPUID != nil {
			w.t.Errorf("format 5: %+v", f)
		}
		r, err := admin.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, DryRun: true})
		if w.succeeds(r, err); strings.Contains(string(r.Json), "one_way") || !strings.Contains(string(r.Json), "no live way back") {
			w.t.Errorf("a plan in format 5: %s", r.Json)
		}
		if w.settle(time.Minute); w.node("n2").Info.Features.CPUID == nil {
			w.t.Error("format 6 has no CPUID")
		}
	})
}
