package maintenance

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/worklist"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// refusalTimeout is how long a move waits for room, for a node to return or for its container to settle.
const refusalTimeout = 3 * time.Minute

// perNode is how many of a job's moves the migration queue runs at a time for each of the job's nodes.
func perNode(st *store.State, job *cluster.Maintenance) int {
	limits := migration.Limits(st.Settings())
	if job.Kind == cluster.Restoration {
		return limits.Inbound
	}
	return limits.Outbound
}

// list returns the job's moves with its limits, and the bandwidth that those in flight leave. It queues no more than can run, so a pause takes
// effect at once.
func (r *run) list() (l worklist.List, bandwidth uint64) {
	l.PerNode, bandwidth = perNode(r.st, r.job), r.job.Options.BWLimit
	l.Slots = min(cmp.Or(r.job.Options.Parallel, cluster.MaxMigrationLimit), l.PerNode*len(r.job.Nodes))
	for _, mv := range r.job.Moves {
		it := worklist.Item{Stage: mv.Stage, State: listStates[mv.State]}
		it.Nodes = slices.DeleteFunc([]string{mv.From, mv.To}, func(node string) bool { return !slices.Contains(r.job.Nodes, node) })
		if mv.State == cluster.MoveRunning {
			m, _ := r.st.Migrations().Get(mv.Migration)
			if target, _ := r.st.Nodes().Get(m.Target); !m.Phase.Decided() || m.Phase == cluster.PhaseCommitted && target.State == cluster.NodeOnline {
				bandwidth -= min(bandwidth, m.BWLimit)
			} else {
				it.State = worklist.Finishing
			}
		}
		l.Items = append(l.Items, it)
	}
	return l, bandwidth
}

var listStates = map[cluster.MoveState]worklist.State{cluster.MovePending: worklist.Waiting, cluster.MoveRunning: worklist.Running}

// dispatch starts the pending moves that are due.
func (r *run) dispatch() (failure error) {
	r.replan()
	list, bandwidth := r.list()
	list.Run(func(t worklist.Turn) (worklist.State, bool) {
		mv := &r.job.Moves[t.Index]
		c, _ := r.st.Containers().Get(mv.CTID)
		other, share := record.OpenMigration(r.st.Migrations(), c), bandwidth/uint64(t.Sharing)
		if !cluster.Come(mv.RetryAt, r.now, maxBackoff) || other != nil && !r.stalled(*other) || r.awaitsTask(mv, c) {
			return listStates[mv.State], true
		}
		if r.job.Options.BWLimit > 0 && bandwidth < uint64(list.Slots-t.Running) || !r.spend() {
			return worklist.Waiting, false
		}
		switch m, err := r.begin(mv, share); {
		case rpcerr.Refused(err) || status.Code(err) == codes.NotFound:
			r.postpone(mv, c, err)
		case err != nil:
			failure = err
		case mv.State == cluster.MoveRunning:
			bandwidth -= min(bandwidth, m.BWLimit)
		}
		return listStates[mv.State], failure == nil
	})
	return failure
}

// begin takes the next step of a pending move: the stop that its fallback asks for, or its migration.
func (r *run) begin(mv *cluster.PlannedMove, bandwidth uint64) (m cluster.Migration, err error) {
	if r.job.Kind == cluster.Rehearsal {
		return r.rehearse(mv, bandwidth)
	}
	c, _ := r.tx.Containers().Get(mv.CTID)
	if c.State == cluster.ContainerDestroying {
		return m, rpcerr.RefuseForNow("it is being destroyed")
	}
	if found := c.Remembered(); len(found) > 0 && mv.Fallback == "" { // since the plan; without a fallback the queue refuses it
		r.fallBack(c, mv, about(mv, cluster.CodeBlocked, found.Error()))
	}
	if mv.Fallback == cluster.FallbackStop && !stopped(c) {
		return m, r.stop(mv, c)
	}
	if mv.Fallback == cluster.FallbackStop && mv.To == "" {
		mv.State = cluster.MoveFellBack
		return m, nil
	}
	o := r.job.Options
	req := migration.Request{Mode: cluster.ModeAuto, BWLimit: bandwidth, Job: JobID(r.job.ID), CloseSessions: !o.KeepSessions && mv.RoomFor == ""}
	switch {
	case stopped(c):
		req.Mode = cluster.ModeCold
	case mv.Fallback == cluster.FallbackRestart:
		req.Mode = cluster.ModeRestart
	default:
		req.MaxDowntime, req.Audit, req.Throttle, req.Twins = o.MaxDowntime, o.Audit, o.Throttle, o.Twins
	}
	r.tx.Unplan(c.CTID)
	if req.Target = mv.To; r.job.Kind == cluster.Evacuation {
		req.Priority = cluster.PriorityEvacuation
		req.Retain, req.Vacate = retains(*r.job, *mv), o.NoRetain && mv.RoomFor == ""
		if req.Target, err = r.nextTarget(mv, c, req.Mode); err != nil {
			return m, err
		}
	}
	undo := r.asPlanned(mv)
	m, err = r.ctl.Mover.Enqueue(r.tx, c, req, r.now)
	if undo(); err != nil {
		return m, err
	}
	mv.State, mv.To, mv.Mode, mv.Migration = cluster.MoveRunning, m.Target, m.Mode, m.ID
	r.markOneWay(mv, new(record.OneWayMoves))
	mv.RetryAt, mv.RefusedSince = time.Time{}, time.Time{}
	return m, nil
}

// nextTarget keeps the planned target while that is eligible and untried. Otherwise it avoids as many of the latest failures as it can.
// Another target breaks no rule that the move did not, and takes nothing that later stages have reserved.
func (r *run) nextTarget(mv *cluster.PlannedMove, c cluster.Container, mode string) (string, error) {
	planned := rpcerr.RefuseForNow("it has no target")
	if mv.To != "" {
		planned = r.checkPlanned(mv, c, mode)
	}
	if planned == nil && len(mv.Tried) == 0 {
		return mv.To, nil
	}
	defer r.tx.Relax(mv.Relaxed)()
	for tried := mv.Tried; ; tried = tried[1:] {
		if planned == nil && len(tried) == 0 {
			return mv.To, nil
		}
		to, err := r.target(c, mode, tried)
		switch {
		case err == nil:
			return to, nil
		case len(tried) > 0:
		case mv.To != "" && rpcerr.Retryable(planned) && !rpcerr.Retryable(err):
			return "", planned
		default:
			return "", err
		}
	}
}

// target returns the best node for c among those of the best rank that has one.
func (r *run) target(c cluster.Container, mode string, tried []string) (name string, err error) {
	for worst := -1; worst <= 1; worst++ {
		exclude := map[string]string{}
		for n := range r.st.Nodes().Where(func(n *cluster.Node) bool { return r.rank[n.Name] > worst }) {
			exclude[n.Name] = "not preferred"
		}
		for _, node := range tried {
			exclude[node] = "an attempt has failed there"
		}
		var n cluster.Node
		if n, err = r.tx.Choose(placement.Request{Container: c, Arrival: placement.ArrivalOf(c, mode), Exclude: exclude}); err == nil {
			return n.Name, nil
		}
	}
	return "", err
}

// stop orders c to stop. It returns a refusal for as long as the move has to wait.
func (r *run) stop(mv *cluster.PlannedMove, c cluster.Container) error {
	if err := cmp.Or(record.Unlocked(r.tx.Tx, c), record.Usable(c)); err != nil {
		return err
	}
	if c.Want == cluster.WantRunning {
		record.OrderStop(&c, false, record.DefaultStopTimeout)
		c.Changed, mv.StopGen = r.now, c.RunGen
		r.tx.PutContainer(c)
	}
	return rpcerr.RefuseForNow("it has not stopped")
}

// postpone handles a move that could not start. It keeps its reservation and is tried again, ever less often.
func (r *run) postpone(mv *cluster.PlannedMove, c cluster.Container, refusal error) {
	if mv.RefusedSince.IsZero() {
		mv.RefusedSince = r.now
	}
	why := rpcerr.Reason(refusal)
	if !rpcerr.Retryable(refusal) || cluster.Come(mv.RefusedSince.Add(refusalTimeout), r.now, refusalTimeout) {
		r.giveUp(mv, why)
		return
	}
	if mv.Fallback == "" {
		explain(mv, why)
	}
	mv.RetryAt = r.now.Add(max(tick, r.now.Sub(mv.RefusedSince)/8))
	if mv.To != "" {
		r.tx.Plan(c, mv.To)
	}
}
