package maintenance

import (
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// backupPatience is how long after its start an evacuation cancels the backups that are in its way.
const backupPatience = 10 * time.Minute

// awaitsTask reports whether mv has to wait for its container's task, which counts as no refusal. An evacuation cancels a backup that
// takes too long or waits for a lock; a scheduled one is then due again.
func (r *run) awaitsTask(mv *cluster.PlannedMove, c cluster.Container) bool {
	if mv.Diagnostic.Code == cluster.CodeWaiting {
		explain(mv, diag.Message{})
	}
	if n, _ := r.st.Nodes().Get(c.Node); !c.Task.Open || n.State == cluster.NodeOffline {
		return false
	}
	if mv.RoomFor != "" { // not worth a wait, or another's backup
		r.giveUp(mv, about(mv, cluster.CodeLocked, "it is locked by its "+string(c.Task.Kind)))
		return true
	}
	if mv.RefusedSince = (time.Time{}); mv.Fallback == "" {
		explain(mv, about(mv, cluster.CodeWaiting, fmt.Sprintf("waiting for its %s (job %s)", c.Task.Kind, c.TaskJob())))
	}
	patience := backupPatience
	if d := r.job.Options.Deadline; d > 0 {
		patience = min(patience, d/4)
	}
	locked := r.seen.Nodes[c.Node].TaskOf(c).LockWait != vzpb.LockWait_LOCK_WAIT_UNSPECIFIED
	inTheWay := r.job.Kind == cluster.Evacuation && c.Task.Kind == cluster.TaskBackup && (locked || r.now.Sub(r.job.Started) >= patience)
	if !inTheWay || c.Task.Cancel || !r.spend() {
		return true
	}
	if c, _ = r.tx.Containers().Get(c.CTID); c.Task.Open {
		record.CancelTask(r.st, &c, JobID(r.job.ID))
		if b := &c.Backups; b.Schedule != "" && b.Repository == c.Task.Repository {
			b.Next = r.now
		}
		r.tx.PutContainer(c)
	}
	return true
}

// Waits says what the pending moves of a job wait for; empty if nothing is known.
func Waits(job cluster.Maintenance) string {
	var items []string
	for _, mv := range job.Moves {
		if mv.State == cluster.MovePending && mv.Reason != "" {
			items = append(items, label(mv)+": "+mv.Reason)
		}
	}
	return brief(items)
}
