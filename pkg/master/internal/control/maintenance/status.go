package maintenance

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Find returns the job with an ID, or else the latest one of a node. If both are given they must agree.
func Find(st *store.State, id, node string) (cluster.Maintenance, error) {
	if id == "" {
		n, ok := st.Nodes().Get(node)
		if !ok {
			return cluster.Maintenance{}, rpcerr.UnknownNode(node)
		}
		if job, ok := rehearsalOf(st, node); ok && byNumber(job.ID, n.Maintenance.Job) > 0 && (job.State.Open() || n.Maintenance.State == "") && idle(st, node) == nil {
			return job, nil
		}
		if id = n.Maintenance.Job; id == "" {
			return cluster.Maintenance{}, rpcerr.NotFound("node %s has not been evacuated", node)
		}
	}
	job, ok := st.Maintenance().Get(strings.TrimPrefix(id, JobID("")))
	if !ok || node != "" && !slices.Contains(job.Nodes, node) {
		return cluster.Maintenance{}, rpcerr.NotFound("maintenance job %.40q: unknown; 'job list -a' shows the jobs", cluster.Ref{Kind: "maintenance", Name: id})
	}
	return job, nil
}

// moveOverhead weighs the fixed cost of a move, in bytes.
const moveOverhead = 32 << 20

// overheadSpent is the share of that cost which lies behind a move in a phase.
var overheadSpent = map[cluster.Phase]float64{cluster.PhaseCopy: 0.2, cluster.PhaseSwitch: 0.5, cluster.PhaseCommitted: 0.8, cluster.PhaseDone: 0.9}

// Status adds the live progress to a job.
func Status(st *store.State, seen session.Snapshot, job cluster.Maintenance, now time.Time) cluster.MaintenanceStatus {
	s := cluster.MaintenanceStatus{Maintenance: job, NodeStates: map[string]cluster.DrainState{}}
	for _, name := range job.Nodes {
		n, _ := st.Nodes().Get(name)
		s.NodeStates[name] = n.Maintenance.State
		s.Diagnostics = append(s.Diagnostics, n.GatewayDiagnostic())
	}
	if job.Kind == cluster.Evacuation && !job.State.Open() {
		s.Replicas, s.Retained = standbyOn(st, job.Nodes)
	}
	if job.State == cluster.JobPlanned && job.Reason == "" {
		s.Incomplete = foreseen(st, job.Clone())
	}
	var done, total float64
	measured := false // enough is done to tell the pace
	for _, mv := range job.Moves {
		if mv.To == "" {
			continue
		}
		weight := float64(mv.Estimate.Bytes + moveOverhead)
		total += weight
		if mv.Committed || mv.State == cluster.MoveRehearsed {
			done, measured = done+weight, true
		} else if m, ok := st.Migrations().Get(mv.Migration); ok && mv.State == cluster.MoveRunning {
			p := progressOf(m, seen)
			s.InFlight = append(s.InFlight, p)
			if m.Phase == cluster.PhaseSwitch || m.Phase == cluster.PhaseCommitted || m.Phase == cluster.PhaseDone {
				p.DoneBytes = mv.Estimate.Bytes
			}
			sent := min(p.DoneBytes, mv.Estimate.Bytes)
			done += float64(sent) + overheadSpent[m.Phase]*moveOverhead
			measured = measured || sent >= moveOverhead
		} else if !mv.State.Open() && job.State.Open() {
			total -= weight
		}
	}
	switch {
	case job.State == cluster.JobDone:
		s.Progress = 1
	case done > 0:
		s.Progress = done / total
	}
	if job.State.Open() && !job.Paused && measured && s.Progress >= 0.01 {
		s.ETA = time.Duration(float64(max(now.Sub(job.Started), 0)) * (1 - s.Progress) / s.Progress)
	}
	return s
}

func progressOf(m cluster.Migration, seen session.Snapshot) cluster.MoveProgress {
	side, _ := session.SideOf(seen.Nodes[m.Source], m.ID, session.RoleSource)
	p := side.Progress
	return cluster.MoveProgress{CTID: m.CTID, From: m.Source, To: m.Target, Phase: m.Phase, What: cmp.Or(m.CleanupError(), m.Reason, p.GetWhat()),
		DoneBytes: p.GetDoneBytes(), TotalBytes: p.GetTotalBytes(), RateBPS: p.GetRateBps()}
}

// foreseen is [unfinished] for a plan all of whose steps succeed that can.
func foreseen(st *store.State, job cluster.Maintenance) string {
	arrives := map[string]bool{}
	job.Gateways = slices.DeleteFunc(job.Gateways, func(mv cluster.GatewayMove) bool { return mv.State == cluster.MovePending })
	for i := range job.Moves {
		mv := &job.Moves[i]
		switch from, _ := st.Nodes().Get(mv.From); {
		case mv.State != cluster.MovePending:
		case from.State == cluster.NodeOffline:
			mark(mv, cluster.MoveLeft, diag.Say(cluster.CodeNodeOffline, "its node %s is offline", cluster.NodeRef(mv.From)))
		case job.Kind == cluster.Rehearsal:
			mv.State = cluster.MoveRehearsed
		case mv.Fallback == cluster.FallbackStop && mv.To == "":
			mv.State = cluster.MoveFellBack
		default:
			arrives[mv.CTID] = true
		}
	}
	for i, s := range job.Starts {
		c, _ := st.Containers().Get(s.CTID)
		n, _ := st.Nodes().Get(c.Node)
		if job.Starts[i].State = cluster.JobDone; !arrives[c.CTID] && !slices.Contains(job.Nodes, c.Node) && noStartOn(n).Text != "" {
			failStart(&job.Starts[i], noStartOn(n))
		}
	}
	return unfinished(job)
}
