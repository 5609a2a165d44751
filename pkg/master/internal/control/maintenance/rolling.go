package maintenance

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func rolling(r *cluster.Rolling) bool { return r.State.Open() }

// inBatch are the stages of a node that a rolling job has taken out of service.
var inBatch = []cluster.RollingStage{cluster.RollingEvacuating, cluster.RollingReady, cluster.RollingExecuting, cluster.RollingChecking, cluster.RollingRestoring}

// Rollings is the reconciler of rolling maintenance. It asks masters and agents, so it runs by the clock and not after each change.
func (ctl *Controller) Rollings(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	unsurveyed := map[string]time.Time{}
	for job := range st.Rollings().Where(rolling) {
		p := rollingPass{ctl: ctl, seen: seen, now: now.UTC()}
		p.survey.Masters = ctl.Masters.List(ctl.Context, st)
		if p.batch, p.waiting = ctl.nextBatch(st, job, p.survey.Masters, now); len(p.batch) > 0 {
			if p.survey, p.surveyErr = ctl.Survey(ctl.Context, st, ContainersOn(st, p.batch)); p.surveyErr == nil {
				ctl.Screen(ctl.Context, p.survey, func(tx *placement.Txn, now time.Time) (cluster.Maintenance, error) {
					return ctl.planBatch(tx, job, p.batch, p.survey, now)
				})
			}
		}
		if since := cmp.Or(ctl.unsurveyed[job.ID], now); rpcerr.Retryable(p.surveyErr) && now.Sub(since) < refusalTimeout {
			unsurveyed[job.ID] = since
			p.batch, p.waiting = nil, "waiting for the check of the containers on "+brief(p.batch)
		}
		p.even = ctl.proposeEvening(st, job)
		steps = append(steps, reconcile.Step{What: "rolling " + job.ID, Reserve: func(tx *placement.Txn) (func(), error) {
			return nil, p.advance(tx, job.ID)
		}})
	}
	ctl.unsurveyed = unsurveyed
	return steps, now.Add(tick)
}

// gate says why nodes may not be taken down now, or "".
func (ctl *Controller) gate(st *store.State, job cluster.Rolling, masters []cluster.MasterInfo, now time.Time, nodes ...cluster.Node) string {
	if !job.Window.Contains(now) {
		return "waiting for the window " + job.Window.String()
	}
	if risk := ctl.quorumRisk(st, masters, nodes...); risk != "" {
		return "waiting for the masters: " + risk
	}
	return ""
}

// nextBatch returns the nodes to evacuate now, or what the job waits for. A batch starts when the one before it is back in service.
func (ctl *Controller) nextBatch(st *store.State, job cluster.Rolling, masters []cluster.MasterInfo, now time.Time) (batch []string, waiting string) {
	if len(job.At(inBatch...)) > 0 {
		return nil, ""
	}
	var down []string
	for _, rn := range job.Nodes {
		if n, ok := st.Nodes().Get(rn.Name); ok && n.State != cluster.NodeOnline {
			down = append(down, n.Name)
		}
	}
	var nodes []cluster.Node
	for _, name := range job.At(cluster.RollingPending) {
		n, _ := st.Nodes().Get(name)
		nodes = append(nodes, n)
		if len(nodes)+len(down) > job.MaxUnavailable || slices.Contains(down, name) {
			waiting = "waiting for unavailable nodes: " + brief(down)
		} else if err := idle(st, name); err != nil {
			waiting = "waiting: " + err.Error()
		} else {
			waiting = ctl.gate(st, job, masters, now, nodes...)
		}
		if waiting != "" {
			break
		}
		batch = append(batch, name)
	}
	if len(batch) > 0 {
		return batch, ""
	}
	return nil, waiting
}

// rollingPass is one pass over a rolling job, with what was found out before its transaction.
type rollingPass struct {
	ctl       *Controller
	seen      session.Snapshot
	now       time.Time
	batch     []string
	waiting   string
	survey    Survey
	surveyErr error
	even      *cluster.Plan // nil: none is due
}

func (p rollingPass) advance(tx *placement.Txn, id string) error {
	job, _ := tx.Rollings().Get(id)
	if !job.State.Open() {
		return nil
	}
	was := job.Clone()
	waitFor(&job, p.waiting)
	var err error
	if len(p.batch) > 0 && len(job.At(inBatch...)) == 0 {
		if err = p.surveyErr; err == nil {
			err = p.ctl.evacuateBatch(tx, &job, p.batch, p.survey, p.now)
		}
	} else {
		for i := 0; i < len(job.Nodes) && err == nil; i++ {
			err = p.advanceNode(tx, &job, &job.Nodes[i])
		}
	}
	switch {
	case p.ctl.Context.Err() != nil:
		return p.ctl.Context.Err() // the survey was cut short
	case err != nil:
		markRolling(&job, cluster.JobFailed, rpcerr.Reason(err))
	case serviced(job) && job.Rebalance:
		p.evenOut(tx.Tx, &job)
	case serviced(job):
		job.State = cluster.JobDone
	}
	if diag.Gate(&job, tx.State().FormatInForce()); !reflect.DeepEqual(was, job) {
		job.Changed = p.now
		tx.Rollings().Put(job)
	}
	return nil
}

// planBatch plans one evacuation for as many of the nodes as the others have room for.
func (ctl *Controller) planBatch(tx *placement.Txn, job cluster.Rolling, batch []string, s Survey, now time.Time) (cluster.Maintenance, error) {
	plan, err := ctl.PlanEvacuation(tx, cluster.Maintenance{Nodes: batch, Options: job.Options, Rolling: job.ID}, s, now)
	last := len(batch) - 1
	// A smaller batch is better than a broken rule.
	relaxed := slices.ContainsFunc(plan.Moves, func(mv cluster.PlannedMove) bool { return len(mv.Relaxed) > 0 })
	if err != nil || last == 0 || unplaced(plan.Moves) == 0 && !relaxed {
		return plan, err
	}
	for _, mv := range plan.Moves {
		tx.Unplan(mv.CTID)
	}
	n, _ := tx.Nodes().Get(batch[last])
	tx.AssumeNode(n)
	return ctl.planBatch(tx, job, batch[:last], s, now)
}

// evacuateBatch starts the evacuation of the batch, or of its first nodes.
func (ctl *Controller) evacuateBatch(tx *placement.Txn, job *cluster.Rolling, batch []string, s Survey, now time.Time) error {
	plan, err := ctl.planBatch(tx, *job, batch, s, now)
	if err != nil {
		return err
	}
	id, err := Start(tx.Tx, plan, now)
	if err != nil {
		return err
	}
	for i := range job.Nodes {
		if rn := &job.Nodes[i]; slices.Contains(plan.Nodes, rn.Name) {
			rn.Stage, rn.Evacuation = cluster.RollingEvacuating, id
		}
	}
	return nil
}

// advanceNode moves one node of the batch to its next stage. An error stops the job.
func (p rollingPass) advanceNode(tx *placement.Txn, job *cluster.Rolling, rn *cluster.RollingNode) error {
	if !slices.Contains(inBatch, rn.Stage) {
		return nil
	}
	st := tx.State()
	n, ok := st.Nodes().Get(rn.Name)
	if !ok {
		return rpcerr.UnknownNode(rn.Name)
	}
	latest, _ := st.Maintenance().Get(n.Maintenance.Job)
	if pausedForHealth(latest) {
		markRolling(job, job.State, jobReason(&latest))
	}
	if latest.State.Open() {
		return nil
	}
	switch rn.Stage {
	case cluster.RollingEvacuating, cluster.RollingReady:
		if n.Maintenance.State != cluster.NodeDrained || latest.Count(cluster.MoveFailed) > 0 {
			rn.Stage = cluster.RollingPending
			return diag.With(latest.Diagnostic, rpcerr.Refuse("the evacuation of %s did not succeed: %s", n.Name, cmp.Or(latest.Reason, "the node is in use again")))
		}
		rn.Stage = cluster.RollingReady
		if why := p.ctl.gate(st, *job, p.survey.Masters, p.now, n); why != "" {
			rn.Stage = cluster.RollingEvacuating
			waitFor(job, why)
		}
	case cluster.RollingChecking:
		return p.check(tx, job, rn, n)
	case cluster.RollingRestoring:
		if rn.Stage = cluster.RollingDone; latest.State != cluster.JobDone {
			return diag.With(latest.Diagnostic, rpcerr.Refuse("%s: %s", latest.Summary(), latest.Reason))
		}
	}
	return nil
}

// check returns a node to service once it has been healthy for long enough.
func (p rollingPass) check(tx *placement.Txn, job *cluster.Rolling, rn *cluster.RollingNode, n cluster.Node) error {
	if why := p.unhealthy(*job, *rn, n); why != "" {
		if p.now.Sub(rn.Executed) >= job.HealthTimeout {
			return rpcerr.RefuseWith(diag.Say(cluster.CodeUnhealthy, "node %s is not healthy after %v: %s", cluster.NodeRef(n.Name), job.HealthTimeout, why))
		}
		rn.HealthySince = time.Time{}
		waitFor(job, "waiting for "+n.Name+": "+why)
		return nil
	}
	if rn.HealthySince.IsZero() || rn.HealthySince.After(p.now) {
		rn.HealthySince = p.now
	}
	// By the time of its last report: a host that has just gone down is online for a few more seconds.
	if p.seen.Nodes[n.Name].At.Sub(rn.HealthySince) < job.MinHealthy {
		return nil
	}
	o := job.Options // for the moves that mend a relaxed rule
	o.Relax, o.Reason = nil, ""
	plan, err := p.ctl.PlanRestore(tx, n.Name, nil, o, Survey{}, p.now)
	if err != nil {
		return err
	}
	plan.Rolling, rn.Stage = job.ID, cluster.RollingRestoring
	_, err = Start(tx.Tx, plan, p.now)
	return err
}

// unhealthy says why n cannot return to service yet, or "".
func (p rollingPass) unhealthy(job cluster.Rolling, rn cluster.RollingNode, n cluster.Node) string {
	switch report := p.seen.Nodes[n.Name]; {
	case n.State != cluster.NodeOnline || report == nil || report.BootID != n.BootID:
		return "its agent does not report"
	case job.WaitReboot && n.BootID == rn.BootID:
		return "it has not rebooted"
	case rn.WasLive && n.Info.Features.CRIU == "":
		return "it can no longer migrate live: " + cmp.Or(n.Info.Features.NotLive, "no usable CRIU")
	}
	for _, m := range p.survey.Masters {
		if hostedOn(m.Master, []cluster.Node{n}) && !available(m) {
			return "its master " + m.ID + " has not rejoined"
		}
	}
	return ""
}
