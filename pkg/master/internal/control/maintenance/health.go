package maintenance

import (
	"github.com/vzcluster/vzcluster/pkg/store"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// awaitsHealth reports whether a guest that the job has moved is being checked. No move begins meanwhile, also in a free slot.
func (r *run) awaitsHealth() bool {
	return !r.job.Options.IgnoreHealth && slices.ContainsFunc(r.job.Moves, func(mv cluster.PlannedMove) bool {
		if mv.State != cluster.MoveRunning {
			return false
		}
		m, _ := r.st.Migrations().Get(mv.Migration)
		return m.Checking()
	})
}

func harmed(mv cluster.PlannedMove) bool { return mv.Diagnostic.Code == cluster.CodeUnhealthyAfterMove }

// pauseForHealth pauses the job, once for each guest that its migration m has left unhealthy.
func (r *run) pauseForHealth(mv *cluster.PlannedMove, m cluster.Migration) {
	if m.Health.State != cluster.HealthFailed || harmed(*mv) {
		return
	}
	noteHealth(mv, m)
	if job := r.job; !job.Options.IgnoreHealth && job.Abort.State == "" {
		note, _ := m.HealthNote()
		resume := cluster.NodeRef(job.Nodes[0]).Do(string(job.Kind) + " --resume")
		job.Paused = true
		job.Reason, job.Diagnostic = diag.Say(cluster.CodeUnhealthyAfterMove, "paused: container %s %s; when you have looked at it (%s), go on with %s",
			label(*mv), clip(note), cluster.ContainerRef(mv.CTID).Do("enter").String(), resume).Parts()
		job.Diagnostic.Object = cluster.ContainerRef(mv.CTID)
	}
}

// dequeue takes back the job's migrations that have not begun, so that a pause locks no container.
func (r *run) dequeue() {
	for i := range r.job.Moves {
		mv := &r.job.Moves[i]
		if m, _ := r.st.Migrations().Get(mv.Migration); mv.State == cluster.MoveRunning && m.Phase == cluster.PhasePending && r.spend() {
			if logged, err := r.ctl.Mover.Cancel(r.tx.Tx, m.ID, JobID(r.job.ID), r.now); err == nil {
				r.logs, mv.State, mv.Migration = append(r.logs, logged), cluster.MovePending, ""
			}
		}
	}
}

// IgnoreHealth lets an open job go on whatever its guests' checks say.
func IgnoreHealth(tx *store.Tx, id string, now time.Time) {
	job, _ := tx.Maintenance().Get(id)
	if pausedForHealth(job) {
		job.Paused, job.Reason, job.Diagnostic = false, "", cluster.Diagnostic{}
	}
	job.Options.IgnoreHealth, job.Changed = true, now
	tx.Maintenance().Put(job)
}

// noteHealth puts the result of m's check before the reason of its move, unless the guest is healthy.
func noteHealth(mv *cluster.PlannedMove, m cluster.Migration) {
	note, d := m.HealthNote()
	if note == "" || harmed(*mv) {
		return
	}
	if m.Health.State != cluster.HealthFailed && mv.Reason != "" {
		d = mv.Diagnostic
	}
	explain(mv, diag.Message{Text: strings.TrimSuffix("it "+note+"; "+mv.Reason, "; "), Diagnostic: d})
}

// pausedForHealth reports whether the job has paused itself, and nobody has resumed it.
func pausedForHealth(job cluster.Maintenance) bool {
	return job.Paused && job.Diagnostic.Code == cluster.CodeUnhealthyAfterMove
}

// endUnhealthy gives a job that has paused itself with nothing left to do the reason with which it fails, and returns that; else "".
func endUnhealthy(job *cluster.Maintenance) string {
	if !pausedForHealth(*job) {
		return ""
	}
	var items []string
	for _, mv := range job.Moves {
		if harmed(mv) {
			items = append(items, label(mv)+": "+mv.Reason)
		}
	}
	if rest := unfinished(*job); rest != "" {
		items = append(items, rest)
	}
	job.Reason, job.Diagnostic = brief(items), cluster.Diagnose(cluster.CodeUnhealthyAfterMove, job.Diagnostic.Object)
	return job.Reason
}
