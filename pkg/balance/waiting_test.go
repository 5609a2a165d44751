package balance

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// lopsided has six containers on one of two nodes, each moved there a minute ago by job.
func lopsided(job, plan string, now time.Time) View {
	v := View{Settings: cluster.DefaultRebalance}
	for _, name := range []string{"n1", "n2"} {
		v.Snapshot.Nodes = append(v.Snapshot.Nodes, scheduler.Node{Name: name, State: cluster.NodeOnline,
			Capacity: cluster.Resources{CPUMilli: 4000, MemoryBytes: 8 << 30, DiskBytes: 100 << 30},
			Features: cluster.Features{CRIU: "4.2", CRIUVersion: 40200, Transfer: []int32{2}}})
	}
	var past []cluster.Migration
	for i := range 6 {
		id := strconv.Itoa(101 + i)
		v.Snapshot.Containers = append(v.Snapshot.Containers, scheduler.Container{ID: id, Node: "n1", Need: cluster.Resources{CPUMilli: 500, MemoryBytes: 1 << 30, DiskBytes: 1 << 30}})
		past = append(past, cluster.Migration{CTID: id, Source: "n2", Target: "n1", Job: job, Plan: plan, Phase: cluster.PhaseDone, Closed: true, Created: now.Add(-time.Minute)})
	}
	v.History = Remember(past, v.Settings, now)
	return v
}

func settled(v View) (d Decision) {
	var j Judge
	for range patience {
		d = j.Look(v)
	}
	return d
}

func TestMaintenanceStartsNoCooldown(t *testing.T) {
	for job, plan := range map[string]string{"maintenance/1": "", "rolling/1": "4"} {
		v := lopsided(job, plan, time.Now())
		if d := settled(v); d.Plan == nil || v.History.Moved != 0 {
			t.Errorf("after %s: %s, %d count against the budget", job, d.Verdict, v.History.Moved)
		}
		v.Maintenance = job
		if d := settled(v); d.Plan != nil || !strings.Contains(d.Verdict, job) {
			t.Errorf("during %s: %s", job, d.Verdict)
		}
	}
}

func TestVerdictNamesWhoWaits(t *testing.T) {
	now := time.Now()
	v := lopsided("", "", now)
	if d := settled(v); d.Plan != nil || strings.Contains(d.Verdict, "in balance") || len(d.Waiting) == 0 || !d.Until.Equal(now.Add(59*time.Minute)) {
		t.Errorf("in cooldown: %+v", d)
	}

	v = lopsided("maintenance/1", "", now)
	for i := range v.Snapshot.Containers {
		v.Snapshot.Containers[i].Fixed = "is not running"
	}
	if d := settled(v); strings.Contains(d.Verdict, "in balance") || len(d.Waiting) == 0 || d.Waiting[0].Why != "is not running" || !d.Until.IsZero() {
		t.Errorf("fixed: %+v", d)
	}

	v = lopsided("plan/1", "1", now)
	v.Settings.Budget = 6
	if d := settled(v); !strings.Contains(d.Verdict, "budget") || !d.Until.Equal(now.Add(59*time.Minute)) {
		t.Errorf("without budget: %+v", d)
	}
}

func TestSmallMovesMeasureNoLink(t *testing.T) {
	done := cluster.Migration{CTID: "101", Source: "n1", Target: "n2", Phase: cluster.PhaseDone, Closed: true, Predicted: cluster.Prediction{Base: time.Second}}
	tiny, slow := done, done
	tiny.Stats = cluster.MigrationStats{MemoryBytes: 200 << 10, MemoryRate: 400e3}
	slow.Stats = cluster.MigrationStats{Way: cluster.ModeStopCopy, ImageBytes: 9 << 20, Frozen: 1100 * time.Millisecond}
	if h := Remember([]cluster.Migration{tiny, slow}, cluster.DefaultRebalance, time.Now()); len(h.Rates) > 0 {
		t.Errorf("learned %v", h.Rates)
	}
}
