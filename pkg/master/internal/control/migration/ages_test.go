package migration

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// Whatever a record's moments say, a phase has its time from when this leader first sees it, and an alarm gives it that time again.
func TestAges(t *testing.T) {
	limits, now := migrate.DefaultTimeouts, time.Unix(1_000_000, 0)
	for _, wrong := range []time.Duration{-time.Hour, 0, time.Hour} {
		a := ages{}
		m := cluster.Migration{ID: "7", Phase: cluster.PhaseSwitch, Changed: now.Add(wrong), Deadline: now.Add(wrong + limits.Switch)}
		first := a.own(m, now, limits)
		if !first.changed.Equal(now) || first.deadline.Sub(now) != limits.Switch {
			t.Errorf("stamps that are %v off: %+v", wrong, first)
		}
		if later := a.own(m, now.Add(time.Second), limits); later != first {
			t.Errorf("seen again: %+v, at first %+v", later, first)
		}
		now := now.Add(2 * time.Second)
		m.Phase = cluster.PhaseAborting // and the deadline happens to be the same
		if next := a.own(m, now, limits); !next.changed.Equal(now) || next.deadline.Sub(now) != limits.Finish {
			t.Errorf("the next phase: %+v", next)
		}
		now = now.Add(limits.Finish)
		m.Deadline = now.Add(wrong + limits.Finish)
		if alarm := a.own(m, now, limits); alarm.changed.Equal(now) || alarm.deadline.Sub(now) != limits.Finish {
			t.Errorf("after an alarm: %+v", alarm)
		}
	}
}
