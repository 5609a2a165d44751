package migration

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// mergeStatus copies what a side reports of its part into the record: the one place where that happens. It tells whether anything that is
// worth storing has changed; figures alone are not, they come along with the next step.
func mergeStatus(m *cluster.Migration, source, target *session.Report) (changed bool) {
	if m.Closed {
		return false
	}
	if s, ok := session.SideOf(source, m.ID, session.RoleSource); ok {
		moved := m.ForwardSource(cluster.SourceStep(s.Step))
		changed = mergeSide(&m.From, s, moved, m.Phase.Decided()) || changed
		mergeStats(&m.Stats, s.Stats)
	}
	if s, ok := session.SideOf(target, m.ID, session.RoleTarget); ok {
		moved := m.ForwardTarget(cluster.TargetStep(s.Step))
		changed = mergeSide(&m.To, s, moved, m.Phase.Decided()) || s.Stats.Lost != m.Stats.Lost && s.Stats.Lost != "" || changed
		mergeStats(&m.Stats, s.Stats)
	}
	if m.Stats.Frozen == 0 {
		s, _ := session.SideOf(source, m.ID, session.RoleSource)
		m.Stats.Frozen = downtime(slices.Concat(m.From.Stages, s.Stages, m.To.Stages), time.Time{})
	}
	return changed
}

func mergeSide[S ~string](to *cluster.Side[S], s session.SideReport, moved, decided bool) (changed bool) {
	if moved && s.Digest != "" && to.Digest == "" {
		to.Digest = s.Digest // comes with the vote and is never exchanged afterwards
	}
	// Before the verdict the first error is the reason; after it the newest is what an operator needs.
	if s.Error != "" && s.Error != to.Error && (to.Error == "" || decided) {
		to.Error, to.Diagnostic, changed = s.Error, s.Diagnostic, true
	}
	if len(s.Stages) > len(to.Stages) {
		to.Stages, changed = s.Stages, true
	}
	return changed || moved
}

// mergeStats takes each figure that a side knows; a side leaves those that it doesn't know at 0.
func mergeStats(to *cluster.MigrationStats, s cluster.MigrationStats) {
	to.RootfsBytes = max(to.RootfsBytes, s.RootfsBytes)
	to.RootfsFiles = max(to.RootfsFiles, s.RootfsFiles)
	to.FinalBytes = max(to.FinalBytes, s.FinalBytes)
	to.ImageBytes = max(to.ImageBytes, s.ImageBytes)
	to.Rounds = max(to.Rounds, s.Rounds)
	to.MemoryLate = max(to.MemoryLate, s.MemoryLate)
	to.Widened = max(to.Widened, s.Widened)
	to.Throttled = max(to.Throttled, s.Throttled)
	if s.Way != "" {
		to.Way, to.Why = s.Way, s.Why
	}
	to.MemoryRounds = max(to.MemoryRounds, s.MemoryRounds)
	to.MemoryBytes = max(to.MemoryBytes, s.MemoryBytes)
	to.MemoryFinal = max(to.MemoryFinal, s.MemoryFinal)
	if s.PreCopy != nil {
		to.PreCopy = s.PreCopy
	}
	if s.MemoryRate > 0 {
		to.MemoryRate, to.MemoryDirty = s.MemoryRate, s.MemoryDirty
	}
	if s.Expected > 0 { // also where no rate was needed for it
		to.Expected, to.Work = s.Expected, s.Work
	}
	if s.Lost != "" {
		to.Lost, to.MemoryLost, to.NotStarted = s.Lost, s.MemoryLost, s.NotStarted
	}
	to.IdentityWarning = cmp.Or(s.IdentityWarning, to.IdentityWarning)
	to.Twins, to.NoTwins, to.EarlyPause = max(to.Twins, s.Twins), cmp.Or(s.NoTwins, to.NoTwins), max(to.EarlyPause, s.EarlyPause)
	if s.Frozen > 0 {
		to.Frozen = s.Frozen // measured with one clock
	}
}
