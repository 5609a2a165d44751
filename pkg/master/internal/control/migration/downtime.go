package migration

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// downtime is the time from the freeze to the release at the target, or to the thaw after an abort, by the agents' wall clocks.
// If neither has happened it runs to until. It is 0 if there was no freeze.
func downtime(stages []cluster.StageTime, until time.Time) time.Duration {
	var from time.Time
	for _, s := range stages {
		switch s.Stage {
		case migrate.StageFreeze, migrate.StageHalt:
			from = s.Start
		case migrate.StageRelease, migrate.StageThaw:
			until = s.Start.Add(s.Duration)
		}
	}
	if from.IsZero() || until.IsZero() {
		return 0
	}
	return max(0, until.Sub(from))
}

// lateDowntimes completes migrations that were aborted and closed while their source was cut off. The container stayed frozen until
// the source reported again: the answer to that report thaws it.
func lateDowntimes(st *store.State, seen session.Snapshot) (steps []reconcile.Step) {
	for node, r := range seen.Nodes {
		if r == nil {
			continue
		}
		for id, side := range r.Migrations {
			m, _ := st.Migrations().Get(id)
			if !m.Closed || m.Phase != cluster.PhaseFailed || m.Source != node || m.Stats.Frozen > 0 {
				continue
			}
			frozen := downtime(slices.Concat(m.From.Stages, side.Stages), r.At)
			if frozen == 0 {
				continue
			}
			steps = append(steps, reconcile.Step{What: "downtime of migration " + id, Do: func(tx *store.Tx) (func(), error) {
				if m, ok := tx.Migrations().Get(id); ok {
					m.Stats.Frozen = frozen
					noteReboot(&m, r.BootID)
					tx.Migrations().Put(m)
				}
				return nil, nil
			}})
		}
	}
	return steps
}

// noteReboot records that the container of an aborted migration did not survive on its source.
func noteReboot(m *cluster.Migration, boot string) (changed bool) {
	aborted := m.Phase == cluster.PhaseAborting || m.Phase == cluster.PhaseFailed
	if !aborted || m.Mode == cluster.ModeCold || m.Stats.Lost != "" || boot == "" || m.SourceBoot == "" || boot == m.SourceBoot {
		return false
	}
	m.Stats.Lost = "node " + m.Source + " rebooted, so the container lost its memory"
	return true
}

// Frozen reports whether a migration holds c frozen. Where the source cannot be asked, that is presumed from the record.
func Frozen(st *store.State, c cluster.Container, seen session.Snapshot) bool {
	m := record.OpenMigration(st.Migrations(), c)
	if m == nil || !m.MayBeFrozen() {
		return false
	}
	if m.Phase == cluster.PhaseCommitted {
		side, _ := session.SideOf(seen.Nodes[m.Target], m.ID, session.RoleTarget)
		return !passed(m.To.Stages, migrate.StageRelease) && !passed(side.Stages, migrate.StageRelease)
	}
	side, reported := session.SideOf(seen.Nodes[m.Source], m.ID, session.RoleSource)
	if n, _ := st.Nodes().Get(m.Source); !reported || n.State != cluster.NodeOnline {
		return true
	}
	return side.Step == string(cluster.SourceShipped) || passed(side.Stages, migrate.StageFreeze)
}

func passed(stages []cluster.StageTime, stage string) bool {
	return slices.ContainsFunc(stages, func(s cluster.StageTime) bool { return s.Stage == stage })
}
