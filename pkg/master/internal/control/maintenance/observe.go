package maintenance

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
)

const (
	// maxAttempts is how many migrations may fail before the fallback applies, and again before that fails too.
	maxAttempts  = 4
	firstBackoff = 2 * time.Second // doubles with each failure
	maxBackoff   = firstBackoff << maxAttempts
)

// observe updates a move from the records of its container and its migration.
func (r *run) observe(mv *cluster.PlannedMove) {
	if !mv.State.Open() {
		return
	}
	if r.job.Kind == cluster.Rehearsal {
		r.observeRehearsal(mv)
		return
	}
	c, exists := r.st.Containers().Get(mv.CTID)
	if mv.State == cluster.MoveRunning {
		r.observeMigration(mv, c)
	}
	if mv.State != cluster.MovePending {
		return
	}
	switch inside := slices.Contains(r.job.Nodes, c.Node); {
	case !exists:
		mark(mv, cluster.MoveGone, diag.Message{})
	case mv.RoomFor != "" && c.Node != mv.From:
		r.giveUp(mv, about(mv, cluster.CodeMoved, "it is on "+c.Node+" now"))
	case mv.RoomFor == "" && inside == (r.job.Kind == cluster.Restoration):
		mv.To, mv.Committed = c.Node, true
		mark(mv, cluster.MoveDone, about(mv, cluster.CodeMoved, "by another migration or a failover"))
	default:
		mv.From = c.Node
	}
}

func (r *run) observeMigration(mv *cluster.PlannedMove, c cluster.Container) {
	m, ok := r.st.Migrations().Get(mv.Migration)
	if !ok {
		mv.State = cluster.MovePending
		return
	}
	r.pauseForHealth(mv, m)
	if !m.Closed && !r.stalled(m) && r.job.Abort.State == "" {
		return
	}
	mv.Committed = m.Phase == cluster.PhaseCommitted || m.Phase == cluster.PhaseDone
	mv.Actual = cluster.MoveCost{Bytes: m.Stats.Moved(), Downtime: m.Stats.Frozen}
	switch {
	case r.stalled(m) || m.Lost():
		mark(mv, cluster.MoveFailed, record.MigrationReason(m))
	case !m.Closed:
	case mv.Committed && mv.Fallback != "":
		mv.State = cluster.MoveFellBack
	case mv.Committed:
		mark(mv, cluster.MoveDone, purpose(r.job.Kind, *mv))
	case migration.Cancelled(m):
		mark(mv, cluster.MoveLeft, cmp.Or(jobReason(r.job), record.MigrationReason(m)))
	default:
		r.retry(mv, c, m)
	}
	if !mv.State.Open() {
		noteHealth(mv, m)
	}
}

// stalled reports whether m is committed to a target that has failed. It stays open until that returns, so no job waits for it.
func (r *run) stalled(m cluster.Migration) bool {
	if m.Phase != cluster.PhaseCommitted || m.Reason == "" {
		return false
	}
	target, _ := r.st.Nodes().Get(m.Target)
	return target.State != cluster.NodeOnline || m.To.Error != ""
}

// retry schedules the next attempt after m has failed, falls back, or gives up. What the container's record remembers is not tried again,
// nor is a check that has used up its time if there is a fallback.
func (r *run) retry(mv *cluster.PlannedMove, c cluster.Container, m cluster.Migration) {
	mv.RetryAt = r.now.Add(firstBackoff << (len(mv.Tried) % maxAttempts))
	mv.Tried = append(mv.Tried, m.Target)
	why := record.MigrationReason(m)
	mark(mv, cluster.MovePending, why)
	last := len(mv.Tried)%maxAttempts == 0 || cluster.Live(m.Mode) && len(c.Remembered()) > 0
	switch late := m.From.Diagnostic.Code == census.BlockerLate; {
	case (last || late) && cluster.Live(m.Mode) && r.fallBack(c, mv, why):
		mv.RetryAt = time.Time{}
	case last:
		r.giveUp(mv, why)
		return
	}
	r.tx.Plan(c, mv.To)
}
