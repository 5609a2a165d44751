package telemetry

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/memlog"
)

func follower() (*store.State, bool) { return nil, false }

// observed lists what was observed about migrations: name, labels, how often, sum.
func observed(t *testing.T, reg *prometheus.Registry) (out []string) {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		name, ours := strings.CutPrefix(f.GetName(), "vzcluster_migration")
		for _, m := range f.GetMetric() {
			line := strings.TrimPrefix(name, "_")
			for _, l := range m.GetLabel() {
				line += " " + l.GetValue()
			}
			switch h := m.GetHistogram(); {
			case !ours || h.GetSampleCount() == 0 && m.GetCounter().GetValue() == 0:
			case h != nil:
				out = append(out, fmt.Sprintf("%s: %d, %.4g", line, h.GetSampleCount(), h.GetSampleSum()))
			default:
				out = append(out, fmt.Sprintf("%s: %v", line, m.GetCounter().GetValue()))
			}
		}
	}
	return out
}

func TestObserve(t *testing.T) {
	for name, tc := range map[string]struct {
		m    cluster.Migration
		want []string
	}{
		"moved": {moved(), []string{
			"bytes images: 1, 3.072e+05", "bytes memory: 1, 7.34e+07", "bytes rootfs: 1, 9.437e+06",
			"duration_seconds done: 1, 3.4", "frozen_seconds done: 1, 0.204",
			"stage_seconds source copy: 1, 2.9", "stage_seconds source dump: 1, 0.1", "stage_seconds source freeze: 1, 0.003",
			"stage_seconds source prepare: 1, 0.04", "stage_seconds target commit: 1, 0.006", "stage_seconds target release: 1, 0.021",
			"stage_seconds target restore: 1, 0.066",
			"s_total done precopy: 1",
		}},
		"aborted while frozen": {thawed(), []string{
			"duration_seconds failed: 1, 3.4", "frozen_seconds failed: 1, 1.2",
			"stage_seconds source dump: 1, 1.095", "stage_seconds source freeze: 1, 0.005", "stage_seconds source thaw: 1, 0.1",
			"s_total failed stopcopy: 1",
		}},
		"moved, and started anew": {torn(), []string{
			"bytes images: 1, 3.072e+05", "bytes memory: 1, 7.34e+07", "bytes rootfs: 1, 9.437e+06",
			"duration_seconds lost: 1, 3.4", "frozen_seconds lost: 1, 0.204", "s_total lost postcopy: 1",
		}},
		"never frozen, nothing sent": {refused(), []string{
			"duration_seconds failed: 1, 3.4",
			"stage_seconds source prepare: 1, 0.04", "stage_seconds source thaw: 1, 0.001",
			"s_total failed none: 1",
		}},
		"unknown names, clocks set back": {strange(), []string{
			"bytes images: 1, 3.072e+05", "bytes memory: 1, 7.34e+07", "bytes rootfs: 1, 9.437e+06",
			"duration_seconds done: 1, 0", "frozen_seconds done: 1, 0.204",
			"stage_seconds source other: 2, 0.01",
			"s_total done other: 1",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newMetrics(follower)
			x.observe(tc.m)
			if got := observed(t, x.registry); !slices.Equal(got, tc.want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(tc.want, "\n"))
			}
			if problems, err := testutil.GatherAndLint(x.registry); err != nil || len(problems) > 0 {
				t.Errorf("names and help: %v, %v", problems, err)
			}
		})
	}
}

// withRecords runs f on a state with some records.
func withRecords(t *testing.T, f func(*store.State)) {
	synctest.Test(t, func(t *testing.T) {
		s := store.New(memlog.New(1).Member(0))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go s.Run(ctx)
		if err := s.Lead(ctx, func(ctx context.Context, _ uint64) error {
			defer cancel()
			st, err := s.Update(ctx, func(tx *store.Tx) error {
				tx.Nodes().Put(cluster.Node{Name: "n1", State: cluster.NodeOnline})
				tx.Nodes().Put(cluster.Node{Name: "n2", State: cluster.NodeOffline})
				tx.Containers().Put(cluster.Container{CTID: "101", State: cluster.ContainerRunning})
				tx.Containers().Put(cluster.Container{CTID: "102", State: cluster.ContainerRunning})
				tx.Migrations().Put(cluster.Migration{ID: "1", Phase: cluster.PhaseDone, Closed: true})
				tx.Migrations().Put(cluster.Migration{ID: "2", Phase: cluster.PhaseCommitted})
				return nil
			})
			if err == nil {
				f(st)
			}
			return err
		}); err != nil {
			t.Error(err)
		}
	})
}

const leaderGauge = "# HELP vzcluster_master_is_leader 1 if this master leads, else 0.\n# TYPE vzcluster_master_is_leader gauge\nvzcluster_master_is_leader "

const leadersGauges = `
# HELP vzcluster_containers Containers by state. Only the leader has it.
# TYPE vzcluster_containers gauge
vzcluster_containers{state="creating"} 0
vzcluster_containers{state="destroying"} 0
vzcluster_containers{state="failed"} 0
vzcluster_containers{state="running"} 2
vzcluster_containers{state="stopped"} 0
vzcluster_containers{state="unknown"} 0
# HELP vzcluster_nodes Nodes by state. Only the leader has it.
# TYPE vzcluster_nodes gauge
vzcluster_nodes{state="offline"} 1
vzcluster_nodes{state="online"} 1
vzcluster_nodes{state="unknown"} 0
# HELP vzcluster_open_migrations Migrations that are not closed, by phase. Only the leader has it.
# TYPE vzcluster_open_migrations gauge
vzcluster_open_migrations{phase="aborting"} 0
vzcluster_open_migrations{phase="committed"} 1
vzcluster_open_migrations{phase="copy"} 0
vzcluster_open_migrations{phase="done"} 0
vzcluster_open_migrations{phase="pending"} 0
vzcluster_open_migrations{phase="prepare"} 0
vzcluster_open_migrations{phase="switch"} 0
`

func TestRecords(t *testing.T) {
	withRecords(t, func(st *store.State) {
		for leads, want := range map[bool]string{false: leaderGauge + "0\n", true: leaderGauge + "1" + leadersGauges} {
			c := records{func() (*store.State, bool) { return st, leads }}
			if err := testutil.CollectAndCompare(c, strings.NewReader(want)); err != nil {
				t.Errorf("leads %v: %v", leads, err)
			}
		}
	})
}
