package maintenance

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// CheckRestore refuses a node that cannot return to service now.
func CheckRestore(st *store.State, name string) (cluster.Node, error) {
	n, ok := st.Nodes().Get(name)
	switch {
	case !ok:
		return n, rpcerr.UnknownNode(name)
	case n.Maintenance.Job == "" || n.Cordoned && n.Maintenance.State == "":
		return n, rpcerr.Refuse("node %s was not evacuated; 'node uncordon' lifts a cordon, and 'rebalance' fills a node", name)
	case n.State != cluster.NodeOnline:
		return n, rpcerr.RefuseForNow("node %s is %s; restore it when it is online", name, n.State)
	}
	for r := range st.Rollings().Where(rolling) {
		if slices.Contains(r.At(cluster.RollingExecuting), name) {
			return n, rpcerr.RefuseForNow("job rolling/%s is running its command for node %s; wait, or end it with %s", r.ID, name, diag.Do("rolling --cancel"))
		}
	}
	return n, idle(st, name)
}

// PlanRestore plans the return of a node to service with the given containers and those that mend a relaxed rule, and writes nothing.
func (ctl *Controller) PlanRestore(tx *placement.Txn, node string, wishes []Wish, o cluster.MaintenanceOptions, s Survey, now time.Time) (cluster.Maintenance, error) {
	st := tx.State()
	job := cluster.Maintenance{Kind: cluster.Restoration, Nodes: []string{node}, Options: o, State: cluster.JobPlanned, Created: now, Changed: now}
	n, err := CheckRestore(st, node)
	if err != nil {
		return job, err
	}
	wishes = distinct(append(mending(tx, n), wishes...))
	if err := unclaimed(st, wishes); err != nil {
		return job, err
	}
	n.Cordoned, n.Maintenance.State = false, cluster.NodeRestoring
	tx.AssumeNode(n)
	p := ctl.newPlanner(tx, &job, now)
	p.survey = s
	p.finish(p.planReturns(wishes))
	for _, mv := range evacuated(st, n) {
		if c, ok := st.Containers().Get(mv.CTID); ok && mv.StopGen != 0 && c.RunGen == mv.StopGen {
			job.Starts = append(job.Starts, cluster.PlannedStart{CTID: c.CTID, State: cluster.JobQueued})
		}
	}
	return job, nil
}

// WouldStart tells whether an evacuation has stopped c, so that the restore of its node starts it again.
func WouldStart(st *store.State, c cluster.Container) bool {
	for range st.Maintenance().Where(func(job *cluster.Maintenance) bool {
		return slices.ContainsFunc(job.Moves, func(mv cluster.PlannedMove) bool {
			return mv.CTID == c.CTID && mv.StopGen != 0 && mv.StopGen == c.RunGen
		})
	}) {
		return true
	}
	return false
}

// unclaimed refuses containers that another job is about to move.
func unclaimed(st *store.State, wishes []Wish) error {
	for job := range st.Maintenance().Where(moving) {
		for _, mv := range job.Moves {
			if mv.State.Open() && slices.ContainsFunc(wishes, func(w Wish) bool { return w.CTID == mv.CTID }) {
				return rpcerr.RefuseForNow("job %s (%s) is moving container %s; wait for its end", JobID(job.ID), job.Summary(), label(mv))
			}
		}
	}
	return nil
}

// startStopped starts what the evacuation has stopped, and reports whether every start has ended.
func (r *run) startStopped() (ended bool) {
	ended = true
	for i := range r.job.Starts {
		s := &r.job.Starts[i]
		if s.State.Open() {
			r.start(s)
		}
		ended = ended && !s.State.Open()
	}
	return ended
}

func (r *run) start(s *cluster.PlannedStart) {
	c, exists := r.st.Containers().Get(s.CTID)
	n, _ := r.st.Nodes().Get(c.Node)
	switch {
	case !exists || record.Usable(c) != nil:
		s.State = cluster.JobCancelled
	case c.State == cluster.ContainerRunning && c.Want == cluster.WantRunning:
		s.State = cluster.JobDone
	case noStartOn(n).Text != "":
		failStart(s, noStartOn(n))
	case s.State == cluster.JobRunning && (c.Failed == c.RunGen || c.Want == cluster.WantStopped):
		failStart(s, diag.Read(cmp.Or(c.Reason, "it has stopped again"), c.Diagnostic, cluster.CodeFailed))
	case s.State == cluster.JobQueued && c.Migration == "" && !c.Task.Open && !c.TaskInDoubt() && !c.Adopt && !r.job.Paused && r.spend():
		c, _ = r.tx.Containers().Get(s.CTID)
		record.OrderStart(&c, n)
		c.Changed, s.State = r.now, cluster.JobRunning
		r.tx.PutContainer(c)
	}
}

// noStartOn says why a restore starts no container on n, or "".
func noStartOn(n cluster.Node) diag.Message {
	if n.State == cluster.NodeOffline || n.Maintenance.State.OutOfService() {
		return diag.Say(cluster.CodeUnavailable, "its node %s is out of service", cluster.NodeRef(n.Name))
	}
	return diag.Message{}
}
