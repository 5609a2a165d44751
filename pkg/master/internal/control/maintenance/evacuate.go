package maintenance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// CheckEvacuation refuses nodes that cannot be evacuated now, whatever is on them.
func CheckEvacuation(st *store.State, names []string) ([]cluster.Node, error) {
	nodes, err := lookUp(st, names, cluster.MaxMaintenanceNodes)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.State != cluster.NodeOnline && n.Maintenance.State != cluster.NodeDrained {
			return nil, rpcerr.RefuseForNow("node %s is %s, so nothing can migrate from it; bring it back, or see 'node remove'", n.Name, n.State)
		}
		if err := idle(st, n.Name); err != nil {
			return nil, err
		}
	}
	return nodes, record.RequireFormat(st, cluster.Format4, "evacuate")
}

// PlanEvacuation plans for the nodes and options of req, and writes nothing. If req is a stored plan, its targets are kept, and any
// difference is refused. A plan with a Reason cannot be started.
func (ctl *Controller) PlanEvacuation(tx *placement.Txn, req cluster.Maintenance, s Survey, now time.Time) (cluster.Maintenance, error) {
	st := tx.State()
	job := cluster.Maintenance{ID: req.ID, Kind: cluster.Evacuation, Nodes: req.Nodes, Options: req.Options, Rolling: req.Rolling,
		State: cluster.JobPlanned, Created: now, Changed: now}
	nodes, err := CheckEvacuation(st, job.Nodes)
	if err != nil {
		return job, err
	}
	for _, n := range nodes {
		n.Cordoned, n.Maintenance.State = true, cluster.NodeDraining
		tx.AssumeNode(n)
	}
	p := ctl.newPlanner(tx, &job, now)
	p.survey = s
	maps.Copy(p.rank, s.rank)
	moves, guests := p.plan(wishesOf(st, req), req.ID == ""), displaced(st)
	for i := range moves {
		moves[i].Displaced = guests[moves[i].CTID] && moves[i].RoomFor == ""
	}
	p.finish(moves)
	if changes := differences(req.Moves, job.Moves); req.ID != "" && len(changes) > 0 {
		return job, rpcerr.Refuse("plan %s is stale: %s; create a new one with '%s --plan'", req.ID, brief(changes), job.Summary())
	}
	if err := checkAudit(st, job); err != nil {
		return job, err
	}
	if len(moves) > 0 && job.Count(cluster.MovePending) == 0 {
		job.Reason, job.Diagnostic = nothingMoves(st, job).Parts()
	}
	if risk := ctl.quorumRisk(st, s.Masters, nodes...); risk != "" {
		job.Warn(cluster.CodeQuorumRisk, cluster.Ref{}, risk+": while the host is down, the cluster takes no commands")
	}
	for i, n := range nodes {
		job.Warn(cluster.CodeFixedGateway, cluster.NodeRef(n.Name), cluster.FixedGatewayWarnings(nodes[i:i+1])...)
	}
	planStandby(tx, &job, nodes)
	err = planGateways(st, &job, req, s)
	return job, err
}

// checkAudit refuses a plan whose live moves are to be audited by an agent that cannot.
func checkAudit(st *store.State, job cluster.Maintenance) error {
	for _, mv := range job.Moves {
		if !job.Options.Audit || mv.To == "" || !cluster.Live(mv.Mode) {
			continue
		}
		for _, name := range []string{mv.From, mv.To} {
			if n, _ := st.Nodes().Get(name); n.Info.Features.Format < cluster.Format5 {
				return rpcerr.Refuse("node %s: its agent is too old for --audit; upgrade it", name)
			}
		}
	}
	return nil
}

// wishesOf returns the containers of req's nodes. If req is a stored plan they keep its targets and its order, and its moves that make
// room are among them.
func wishesOf(st *store.State, req cluster.Maintenance) (wishes []Wish) {
	for _, mv := range req.Moves {
		if c, ok := st.Containers().Get(mv.CTID); ok && c.Node == mv.From && (mv.RoomFor == "" || !c.Spec.NoRebalance) {
			wishes = append(wishes, Wish{c, mv.To, mv.RoomFor})
		}
	}
	return distinct(append(wishes, Anywhere(ContainersOn(st, req.Nodes))...))
}

// nothingMoves explains a plan that would achieve nothing.
func nothingMoves(st *store.State, job cluster.Maintenance) diag.Message {
	for n := range st.Nodes().Where(schedulable) {
		if !slices.Contains(job.Nodes, n.Name) {
			return cmp.Or(jobReason(&job), diag.Say(cluster.CodeRefused, "no container can move: %s", unfinished(job)))
		}
	}
	return diag.Say(cluster.CodeNoRoom, "no other node is online and uncordoned; add, restore or uncordon one first")
}

// differences lists what has changed from one plan to another.
func differences(was, is []cluster.PlannedMove) (changes []string) {
	for _, old := range was {
		if !slices.ContainsFunc(is, func(mv cluster.PlannedMove) bool { return mv.CTID == old.CTID }) {
			text := fmt.Sprintf("%s is no longer on %s", label(old), old.From)
			if old.RoomFor != "" {
				text += ", or may not be moved"
			}
			changes = append(changes, text)
		}
	}
	for _, mv := range is {
		i := slices.IndexFunc(was, func(old cluster.PlannedMove) bool { return old.CTID == mv.CTID })
		switch {
		case i < 0:
			changes = append(changes, fmt.Sprintf("%s is new on %s", label(mv), mv.From))
		case intent(was[i]) != intent(mv):
			text := fmt.Sprintf("%s was to %s and would now %s: %s", label(mv), intent(was[i]), intent(mv), mv.Reason)
			changes = append(changes, strings.TrimSuffix(text, ": "))
		}
	}
	return changes
}

func intent(mv cluster.PlannedMove) string {
	switch {
	case mv.Fallback != "":
		return fmt.Sprintf("%s and be on %s", mv.Fallback, cmp.Or(mv.To, mv.From))
	case mv.To == "":
		return "stay"
	case len(mv.Relaxed) > 0:
		return fmt.Sprintf("move to %s against its rules %v", mv.To, mv.Relaxed)
	case cluster.Live(mv.Mode):
		return "move live to " + mv.To
	}
	return "move cold to " + mv.To
}

// Save stores a job without starting it, and returns its ID.
func Save(tx *store.Tx, job cluster.Maintenance) string {
	if job.ID == "" {
		job.ID = nextID(tx)
		prune(tx)
	}
	tx.Maintenance().Put(job)
	return job.ID
}

// Start stores a planned job as running, cordons or uncordons its nodes, and returns its ID.
func Start(tx *store.Tx, job cluster.Maintenance, now time.Time) (string, error) {
	if job.Reason != "" {
		return "", diag.With(job.Diagnostic, rpcerr.Refuse("%s: %s; nothing was changed", job.Summary(), job.Reason))
	}
	job.State, job.Started = cluster.JobRunning, now
	id := Save(tx, job)
	if job.Kind == cluster.Rehearsal {
		return id, nil
	}
	for _, name := range job.Nodes {
		n, _ := tx.Nodes().Get(name)
		m := &n.Maintenance
		if job.Kind == cluster.Restoration {
			m.State, n.Cordoned, n.CordonReason = cluster.NodeRestoring, false, ""
		} else {
			if !m.State.OutOfService() {
				m.Evacuations = nil
			}
			m.State, m.Evacuations = cluster.NodeDraining, append(m.Evacuations, id)
			n.Cordoned, n.CordonReason = true, cmp.Or(job.Options.Reason, n.CordonReason, "maintenance")
		}
		m.Job, n.Changed = id, now
		tx.Nodes().Put(n)
	}
	return id, nil
}
