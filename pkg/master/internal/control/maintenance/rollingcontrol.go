package maintenance

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Defaults of a rolling job.
const (
	defaultMinHealthy    = 15 * time.Second
	defaultHealthTimeout = 15 * time.Minute
)

// FindRolling returns the rolling job with an ID, or the latest one.
func FindRolling(st *store.State, id string) (cluster.Rolling, error) {
	if id == "" {
		for r := range st.Rollings().All() {
			if byNumber(r.ID, id) > 0 {
				id = r.ID
			}
		}
	}
	job, ok := st.Rollings().Get(id)
	if !ok {
		return job, rpcerr.NotFound("no such rolling job; 'job list -a' shows the jobs")
	}
	return job, nil
}

// soleRolling refuses if a rolling job other than id runs.
func soleRolling(tx *store.Tx, id string) error {
	for r := range tx.Rollings().All() {
		if r.ID != id && r.State.Open() {
			return rpcerr.Refuse("job rolling/%s is in progress; continue it with %s, or end it with 'rolling --cancel'", r.ID, diag.Do("rolling --resume"))
		}
	}
	return nil
}

// StartRolling checks and stores a rolling job over the named nodes, and returns its ID.
func (ctl *Controller) StartRolling(tx *store.Tx, job cluster.Rolling, names []string, masters []cluster.MasterInfo, now time.Time) (string, error) {
	st := tx.State()
	switch {
	case job.MaxUnavailable < 0 || job.MaxUnavailable > cluster.MaxMaintenanceNodes:
		return "", rpcerr.Invalid("max-unavailable", strconv.Itoa(job.MaxUnavailable), "out of range", fmt.Sprintf("use 1 to %d", cluster.MaxMaintenanceNodes))
	case job.MinHealthy < 0 || job.HealthTimeout < 0:
		return "", rpcerr.Invalid("health check time", min(job.MinHealthy, job.HealthTimeout).String(), "negative", "for example 30s")
	}
	nodes, err := lookUp(st, names, cluster.MaxRollingNodes)
	if err := cmp.Or(err, record.RequireFormat(st, cluster.Format4, "rolling"), soleRolling(tx, "")); err != nil {
		return "", err
	}
	if err := record.RequireFormat(st, cluster.Format5, "--rebalance"); err != nil && job.Rebalance {
		return "", err
	}
	for _, n := range nodes {
		switch risk := ctl.quorumRisk(st, masters, n); {
		case n.State != cluster.NodeOnline:
			return "", rpcerr.RefuseForNow("node %s is %s; bring it back, or leave it out", n.Name, n.State)
		case n.Cordoned:
			return "", rpcerr.Refuse("node %s is cordoned, and would be returned to service; restore or uncordon it first, or leave it out", n.Name)
		case risk != "":
			return "", rpcerr.Refuse("node %s: %s; add or repair masters, or service it with 'evacuate' and 'restore'", n.Name, risk)
		}
		job.Nodes = append(job.Nodes, cluster.RollingNode{Name: n.Name, Stage: cluster.RollingPending, WasLive: n.Info.Features.CRIU != ""})
	}
	job.ID, job.State, job.Created, job.Changed = strconv.FormatUint(tx.Next("rolling"), 10), cluster.JobRunning, now, now
	job.MaxUnavailable = cmp.Or(job.MaxUnavailable, 1)
	job.MinHealthy, job.HealthTimeout = cmp.Or(job.MinHealthy, defaultMinHealthy), cmp.Or(job.HealthTimeout, defaultHealthTimeout)
	prune(tx)
	tx.Rollings().Put(job)
	return job.ID, nil
}

// changeRolling applies change to a job that is running or can be resumed.
func changeRolling(tx *store.Tx, id string, now time.Time, change func(*cluster.Rolling) error) error {
	job, _ := tx.Rollings().Get(id)
	if !job.State.Open() && job.State != cluster.JobFailed {
		return rpcerr.Refuse("job rolling/%s is %s; 'rolling --nodes' starts a new one", id, job.State)
	}
	if err := change(&job); err != nil {
		return err
	}
	job.Changed = now
	tx.Rollings().Put(job)
	return nil
}

// ResumeRolling gives a job to a new runner. A command whose success was not reported runs again. The fallbacks and relaxed rules of
// more apply to the evacuations that have not begun.
func ResumeRolling(tx *store.Tx, id, runner string, more cluster.MaintenanceOptions, now time.Time) error {
	return changeRolling(tx, id, now, func(job *cluster.Rolling) error {
		o := &job.Options
		for ctid, policy := range o.Overrides {
			more.Overrides[ctid] = cmp.Or(more.Overrides[ctid], policy)
		}
		o.Fallback, o.Overrides = cmp.Or(more.Fallback, o.Fallback), more.Overrides
		o.Relax = slices.Compact(slices.Sorted(slices.Values(slices.Concat(o.Relax, more.Relax))))
		if !job.State.Open() {
			job.Plans = nil
		}
		job.State, job.Reason, job.Diagnostic, job.Runner = cluster.JobRunning, "", cluster.Diagnostic{}, runner
		for i := range job.Nodes {
			switch rn := &job.Nodes[i]; rn.Stage {
			case cluster.RollingExecuting, cluster.RollingReady:
				rn.Stage = cluster.RollingEvacuating
			case cluster.RollingChecking:
				rn.Executed, rn.HealthySince = now, time.Time{}
			}
		}
		return soleRolling(tx, id)
	})
}

// CancelRolling ends a job and its evacuation. Nodes that are out of service stay so.
func CancelRolling(tx *store.Tx, id, by string, now time.Time) error {
	return changeRolling(tx, id, now, func(job *cluster.Rolling) error {
		markRolling(job, cluster.JobCancelled, record.CancelledBy(by))
		for m := range tx.State().Maintenance().Where(running) {
			if m.Rolling == id && m.Kind == cluster.Evacuation {
				return Control(tx, m.ID, "cancel", by, now)
			}
		}
		return nil
	})
}

// runnersNode returns a node's entry if runner owns the job and the node is at the given stage.
func runnersNode(job *cluster.Rolling, runner, node string, stage cluster.RollingStage) (*cluster.RollingNode, error) {
	if runner != job.Runner {
		return nil, rpcerr.Refuse("job rolling/%s was resumed by another client", job.ID)
	}
	i := slices.IndexFunc(job.Nodes, func(rn cluster.RollingNode) bool { return rn.Name == node && rn.Stage == stage })
	if i < 0 {
		return nil, rpcerr.Refuse("node %.80q is not %s in job rolling/%s", node, stage, job.ID)
	}
	return &job.Nodes[i], nil
}

// BeginWork lets the runner take a node down, if that is still safe.
func (ctl *Controller) BeginWork(tx *store.Tx, id, runner, node string, masters []cluster.MasterInfo, now time.Time) error {
	return changeRolling(tx, id, now, func(job *cluster.Rolling) error {
		rn, err := runnersNode(job, runner, node, cluster.RollingReady)
		if err != nil {
			return err
		}
		n, _ := tx.Nodes().Get(node)
		if !job.State.Open() || n.Maintenance.State != cluster.NodeDrained {
			return rpcerr.Refuse("node %s is no longer ready: %s", node, cmp.Or(job.Reason, "it is not drained"))
		}
		if why := ctl.gate(tx.State(), *job, masters, now, n); why != "" {
			return rpcerr.RefuseForNow("%s", why)
		}
		rn.Stage, rn.BootID = cluster.RollingExecuting, cmp.Or(rn.BootID, n.BootID)
		return nil
	})
}

// EndWork records the result of the runner's command. A failure stops the job.
func EndWork(tx *store.Tx, id, runner, node, failure string, now time.Time) error {
	return changeRolling(tx, id, now, func(job *cluster.Rolling) error {
		rn, err := runnersNode(job, runner, node, cluster.RollingExecuting)
		if err != nil {
			return err
		}
		if failure != "" {
			markRolling(job, cluster.JobFailed, diag.Say(cluster.CodeCommandFailed, "the command failed for %s: %s", cluster.NodeRef(node), clip(failure)))
		} else {
			rn.Stage, rn.Executed = cluster.RollingChecking, now
		}
		return nil
	})
}
