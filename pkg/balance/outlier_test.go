package balance

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// 30 MB over 10 MB/s take about 3 s, whatever happened to one earlier move.
func TestOneMoveDoesNotSpoilEstimates(t *testing.T) {
	usual := cluster.Migration{CTID: "101", Phase: cluster.PhaseDone, Predicted: cluster.Prediction{Frozen: 100 * time.Millisecond, Factor: 1},
		Stats: cluster.MigrationStats{Frozen: 100 * time.Millisecond, MemoryRate: 10e6, MemoryBytes: 30e6}}
	slow := usual
	slow.Stats.Frozen = 17 * time.Second
	noQuorum, restart, stopCopy := slow, slow, usual
	noQuorum.To.Stages = []cluster.StageTime{{Stage: migrate.StageCommit, Duration: 16 * time.Second}}
	restart.Mode = cluster.ModeRestart
	stopCopy.Stats = cluster.MigrationStats{Way: cluster.ModeStopCopy, ImageBytes: 30e6, Frozen: 4300 * time.Millisecond}
	remember := func(past ...cluster.Migration) History {
		for i := range past {
			past[i].Created = time.Unix(int64(i), 0)
		}
		return Remember(past, cluster.DefaultRebalance, time.Now())
	}
	for name, h := range map[string]History{
		"last":      remember(usual, slow),
		"first":     remember(slow, usual),
		"no quorum": remember(noQuorum),
		"restart":   remember(restart),
		"slow link": remember(stopCopy, usual),
	} {
		c := scheduler.Container{ID: "101", Load: scheduler.Load{Memory: 30e6}}
		p := Cost(h).Predict(c)
		p.Ways = Cost(h).Ways(c, p)
		p.Margin, _ = h.Margin(c.ID)
		way, _ := p.Of(cluster.ModeStopCopy)
		if worst := p.Worst(way.Frozen); way.Frozen < 3*time.Second || worst > 8*time.Second {
			t.Errorf("%s: %v expected, %v at worst", name, way.Frozen, worst)
		}
	}
	if f := remember(usual, slow, slow).Factor("101"); f < 10 {
		t.Errorf("a lasting change is not learned: factor %v", f)
	}
}
