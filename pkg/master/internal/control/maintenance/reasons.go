package maintenance

import (
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// mark gives a move its state and the reason for it.
func mark(mv *cluster.PlannedMove, state cluster.MoveState, why diag.Message) {
	mv.State, mv.Reason, mv.Diagnostic = state, clip(why.Text), why.Diagnostic
}

func explain(mv *cluster.PlannedMove, why diag.Message) { mark(mv, mv.State, why) }

func markGateway(mv *cluster.GatewayMove, state cluster.MoveState, code, why string) {
	mv.State = state
	mv.Reason, mv.Diagnostic = diag.About(code, cluster.NetworkRef(mv.Network), clip(why)).Parts()
}

func failStart(s *cluster.PlannedStart, why diag.Message) {
	s.State, s.Reason, s.Diagnostic = cluster.JobFailed, clip(why.Text), why.Diagnostic
}

func markRolling(job *cluster.Rolling, state cluster.JobState, why diag.Message) {
	job.State, job.Reason, job.Diagnostic = state, why.Text, why.Diagnostic
}

// waitFor says what a rolling job waits for; empty: nothing.
func waitFor(job *cluster.Rolling, what string) {
	markRolling(job, job.State, diag.About(cluster.CodeWaiting, cluster.Ref{}, what))
}

func moveReason(mv *cluster.PlannedMove) diag.Message {
	return diag.Read(mv.Reason, mv.Diagnostic, cluster.CodeRefused)
}

func jobReason(job *cluster.Maintenance) diag.Message {
	return diag.Read(job.Reason, job.Diagnostic, cluster.CodeFailed)
}

// about words a reason that concerns the container of a move.
func about(mv *cluster.PlannedMove, code, text string) diag.Message {
	return diag.About(code, cluster.ContainerRef(mv.CTID), text)
}
