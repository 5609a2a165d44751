package migrate_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
)

type unlinkedEngine struct{ *nodetest.Runtime }

func (unlinkedEngine) Carries() []string                       { return nil }
func (unlinkedEngine) TargetCarries(migrate.Attempt, []string) {}

func (unlinkedEngine) UnlinkedBytes(context.Context, migrate.Attempt) (uint64, error) {
	return 500 << 20, nil
}

// Where the rest already exceeds the limit, the refusal comes early. A limit raised to a figure without the deleted files would be refused again.
func TestEveryEstimateCountsDeletedFiles(t *testing.T) {
	for name, limit := range map[string]func(*cluster.Migration){
		"limit":     func(m *cluster.Migration) { m.MaxDowntime = time.Millisecond },
		"stop-copy": func(m *cluster.Migration) { m.MaxDowntime, m.Mode = time.Millisecond, cluster.ModeStopCopy },
		"goal":      func(m *cluster.Migration) { m.KeepGoal, m.Downtime = true, time.Millisecond },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t, func(s *stage) { s.from = unlinkedEngine{s.src} })
			s.rec.Predicted = cluster.Prediction{Base: 40 * time.Millisecond, Margin: 1, Ways: []cluster.WayCost{{Way: cluster.ModeStopCopy}}}
			limit(&s.rec)
			m := s.until("the end", over)
			if m.Phase != cluster.PhaseFailed || !strings.Contains(m.Reason, "500 MiB of deleted files") || slices.Contains(s.src.Calls(), "Freeze 101") {
				t.Errorf("ended in %s: %s; %v", m.Phase, m.Reason, s.src.Calls())
			}
		})
	}
}
