package master

import (
	"log/slog"
	"maps"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// absorb copies what a side reports of its part into the record: the one place where that happens. It tells whether anything that is
// worth storing has changed; figures alone are not, they come along with the next step.
func absorb(m *cluster.Migration, source, target *report) (changed bool) {
	if m.Closed {
		return false
	}
	if s, ok := side(source, m.ID, roleSource); ok {
		moved := m.ForwardSource(cluster.SourceStep(s.Step))
		changed = absorbSide(&m.From, s, moved, m.Phase.Decided()) || changed
		mergeStats(&m.Stats, s.Stats)
	}
	if s, ok := side(target, m.ID, roleTarget); ok {
		moved := m.ForwardTarget(cluster.TargetStep(s.Step))
		changed = absorbSide(&m.To, s, moved, m.Phase.Decided()) || s.Stats.Lost != m.Stats.Lost && s.Stats.Lost != "" || changed
		mergeStats(&m.Stats, s.Stats)
	}
	if m.Stats.Frozen == 0 {
		m.Stats.Frozen = frozen(*m)
	}
	return changed
}

func side(r *report, id, role string) (sideReport, bool) {
	if r == nil {
		return sideReport{}, false
	}
	s, ok := r.Migrations[id]
	return s, ok && s.Role == role
}

func absorbSide[S ~string](to *cluster.Side[S], s sideReport, moved, decided bool) (changed bool) {
	if moved && s.Digest != "" && to.Digest == "" {
		to.Digest = s.Digest // comes with the vote and is never exchanged afterwards
	}
	// Before the verdict the first error is the reason; after it the newest is what an operator needs.
	if s.Error != "" && s.Error != to.Error && (to.Error == "" || decided) {
		to.Error, changed = s.Error, true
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
	if s.MemoryRate > 0 {
		to.MemoryRate, to.MemoryDirty = s.MemoryRate, s.MemoryDirty
	}
	if s.Expected > 0 { // also where no rate was needed for it
		to.Expected = s.Expected
	}
	if s.Lost != "" {
		to.Lost, to.MemoryLost = s.Lost, s.MemoryLost
	}
	if s.Frozen > 0 {
		to.Frozen = s.Frozen // measured with one clock
	}
}

// frozen estimates the frozen time from the two sides' stages, by their wall clocks, for a source that could not measure it since its agent was
// started anew: start of "freeze" to the end of "release".
func frozen(m cluster.Migration) time.Duration {
	var from, to time.Time
	for _, s := range m.From.Stages {
		if s.Stage == migrate.StageFreeze || s.Stage == migrate.StageHalt {
			from = s.Start
		}
	}
	for _, s := range m.To.Stages {
		if s.Stage == migrate.StageRelease {
			to = s.Start.Add(s.Duration)
		}
	}
	if from.IsZero() || to.IsZero() {
		return 0
	}
	return max(0, to.Sub(from))
}

// advance is the migrations plan for one record: takes over the reports and then all steps that are due, so that a vote and the commit
// that follows from it are one transaction. It returns the steps taken.
func (t *term) advance(m *cluster.Migration, c *cluster.Container, nodes getter[cluster.Node], seen sight, now time.Time) (changed bool, taken []migrate.Change, wake time.Time, err error) {
	sourceReport, targetReport := seen.nodes[m.Source], seen.nodes[m.Target]
	limits := t.m.cfg.Timeouts
	own := t.ages.own(*m, now, limits)
	changed = absorb(m, sourceReport, targetReport)
	source, _ := nodes.Get(m.Source)
	target, _ := nodes.Get(m.Target)
	for range 8 { // a migration has fewer edges
		var ch *migrate.Change
		view := *m
		if len(taken) == 0 {
			view.Changed, view.Deadline = own.changed, own.deadline
		}
		ch, wake = migrate.Next(view, sourceReport.seen(source, *m, roleSource), targetReport.seen(target, *m, roleTarget), now, limits)
		if ch == nil {
			break
		}
		if err := migrate.Apply(m, c, *ch, now); err != nil {
			return changed, taken, now.Add(time.Second), err
		}
		changed, taken = true, append(taken, *ch)
	}
	return changed, taken, wake, nil
}

// migrations is the plan that writes migrations, and the ownership of the containers that they move.
func (t *term) migrations(st *store.State, seen sight, now time.Time) (steps []step, wake time.Time) {
	for m := range st.Migrations().Where(func(m *cluster.Migration) bool { return !m.Closed }) {
		id := m.ID
		var c *cluster.Container
		if rec, ok := st.Containers().Get(m.CTID); ok {
			c = &rec
		}
		if c != nil && c.Adopt {
			continue // its outcome is to be found out
		}
		changed, taken, w, err := t.advance(&m, c, st.Nodes(), seen, now)
		wake = soonest(wake, w)
		if err == nil && !changed {
			t.ages.noNews(id)
			continue
		}
		if err == nil && len(taken) == 0 {
			if due := t.ages.storeNews(id, now); now.Before(due) {
				wake = soonest(wake, due)
				continue
			}
		}
		steps = append(steps, step{what: "migration " + id, do: func(tx *store.Tx) (func(), error) {
			return t.advanceTx(tx, id, seen, now)
		}})
	}
	maps.DeleteFunc(t.ages, func(id string, _ age) bool {
		m, ok := st.Migrations().Get(id)
		return !ok || m.Closed
	})
	return steps, wake
}

func (t *term) advanceTx(tx *store.Tx, id string, seen sight, now time.Time) (func(), error) {
	m, ok := tx.Migrations().Get(id)
	if !ok || m.Closed {
		return nil, nil
	}
	was := m
	var c *cluster.Container
	if rec, ok := tx.Containers().Get(m.CTID); ok {
		c = &rec
	}
	if c != nil && c.Adopt {
		return nil, nil
	}
	changed, taken, _, err := t.advance(&m, c, tx.Nodes(), seen, now)
	if err != nil || !changed {
		return nil, err
	}
	tx.Migrations().Put(m)
	if c != nil {
		tx.Containers().Put(*c)
	}
	ctx, point := failpoint.About(t.ctx, m.CTID), failpoint.Phase(was.Phase, m.Phase)
	if err := failpoint.Before(ctx, point); err != nil {
		return nil, err
	}
	return func() {
		logMigration(t.number, was, m, taken)
		if tell := t.m.cfg.Closed; m.Closed && tell != nil {
			tell(m)
		}
		_ = failpoint.After(ctx, point) // stored is stored
	}, nil
}

// logMigration says what was stored. model/trace reads these lines.
func logMigration(term uint64, was, m cluster.Migration, taken []migrate.Change) {
	log := slog.With("migration", m.ID, "ctid", m.CTID, "source", m.Source, "target", m.Target, "epoch", m.Epoch, "term", term)
	if was.From.Step != m.From.Step || was.To.Step != m.To.Step {
		log.Info("migration steps", "source_step", m.From.Step, "target_step", m.To.Step)
	}
	if m.Stats.Lost != was.Stats.Lost {
		log.Error("a container could not go on as it was", "reason", m.Stats.Lost, "bytes", m.Stats.MemoryLost)
	}
	from := was.Phase
	for _, ch := range taken {
		if ch.To != "" {
			log.Info("migration phase", "from", from, "to", ch.To, "reason", ch.Reason)
			from = ch.To
		}
		if ch.Alarm {
			log.Error("migration needs a look", "phase", from, "reason", orText(ch.Reason, "a side does not clean up"))
		}
		if ch.Close {
			log.Info("migration closed", "phase", from, "frozen", m.Stats.Frozen)
		}
	}
}
