package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// gatewayPatience is how long a job waits for a handover, or for a gateway to do without a witness.
const gatewayPatience = time.Minute

// countConnections asks the gateways what a handover would do to their connections. The result is by network.
func (ctl *Controller) countConnections(ctx context.Context, st *store.State) map[string]*cluster.GatewaySurvey {
	defs := slices.Collect(st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.NAT }))
	found := make([]*cluster.GatewaySurvey, len(defs))
	var g errgroup.Group
	g.SetLimit(checksAtOnce)
	for i, def := range defs {
		if n, _ := st.Nodes().Get(def.GatewayNode); n.State == cluster.NodeOnline && n.Info.Net.Gateways.Fenced {
			g.Go(func() error {
				if s, err := ctl.SurveyGateway(ctx, n, def, true); err == nil { // else the plan says that it does not know
					found[i] = &s
				}
				return nil
			})
		}
	}
	_ = g.Wait()
	all := map[string]*cluster.GatewaySurvey{}
	for i, def := range defs {
		all[def.Name] = found[i]
	}
	return all
}

// planGateways adds the handovers to a planned evacuation. One that cannot be made refuses the plan, unless its fallback is to leave things.
// stored is the plan that is being applied, if any.
func planGateways(st *store.State, job *cluster.Maintenance, stored cluster.Maintenance, s Survey) error {
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return slices.Contains(job.Nodes, d.GatewayNode) }) {
		network := cluster.NetworkRef(def.Name)
		if st.FormatInForce() < cluster.Format5 {
			why := fmt.Sprintf("%s is the gateway of network %s, and not all masters can hand that over; move it first with 'network set %[2]s --gateway-node NODE'",
				def.GatewayNode, def.Name)
			if job.Options.Fallback == cluster.FallbackLeave {
				job.Warn(cluster.CodeGatewayStuck, network, why)
			} else {
				job.Reason, job.Diagnostic = cmp.Or(jobReason(job), diag.About(cluster.CodeGatewayStuck, network, why)).Parts()
			}
			continue
		}
		i := slices.IndexFunc(stored.Gateways, func(mv cluster.GatewayMove) bool { return mv.Network == def.Name })
		mv := cluster.GatewayMove{Network: def.Name, From: def.GatewayNode, State: cluster.MovePending}
		if i >= 0 {
			mv.To = stored.Gateways[i].To
		}
		if counted := s.Connections[def.Name]; counted != nil {
			mv.Kept, mv.Broken, mv.Counted = counted.Kept, counted.Broken, true
		}
		chooseGateway(st, def, &mv, job.Nodes)
		if stored.ID != "" && (i < 0 || stored.Gateways[i].To != mv.To) {
			return rpcerr.Refuse("plan %s is stale: the gateway of network %s would now move from %s to %s; create a new one with '%s --plan'",
				stored.ID, def.Name, mv.From, cmp.Or(mv.To, "nowhere"), job.Summary())
		}
		switch {
		case mv.To != "":
			markGateway(&mv, mv.State, cluster.CodeConnectionsBreak, handoverHarm(def, mv))
		case job.Options.Fallback == cluster.FallbackLeave:
			mv.State = cluster.MoveLeft
		default:
			mv.State = cluster.MoveBlocked
			job.Reason, job.Diagnostic = cmp.Or(jobReason(job), diag.Say(cluster.CodeGatewayStuck, "%s is the gateway of network %s, and %s", mv.From, network, mv.Reason)).Parts()
		}
		if mv.To != "" && mv.Reason != "" {
			job.Warn(cluster.CodeConnectionsBreak, network, fmt.Sprintf("the gateway of network %s moves to %s: %s", def.Name, mv.To, mv.Reason))
		}
		job.Gateways = append(job.Gateways, mv)
	}
	return nil
}

// chooseGateway keeps the target of mv if it still fits. If no node does, it leaves To empty and says why.
func chooseGateway(st *store.State, def cluster.NetworkDef, mv *cluster.GatewayMove, leaving []string) {
	if n, ok := st.Nodes().Get(mv.To); ok && networks.Unfit(def, n) == "" {
		return
	}
	if mv.To = networks.Successor(st, def, leaving...); mv.To == "" {
		markGateway(mv, mv.State, cluster.CodeGatewayStuck, networks.NoSuccessor(st, def, leaving...))
	}
}

// handoverHarm says what a handover breaks.
func handoverHarm(def cluster.NetworkDef, mv cluster.GatewayMove) string {
	const remedy = "; those opened through a NAT address ('network set --nat-address') are kept"
	switch {
	case !def.NAT:
		return "routes that lead to the network by way of " + mv.From + " must be changed"
	case !mv.Counted && len(def.NATAddresses) == 0:
		return "all connections through its NAT break (" + mv.From + " did not count them)" + remedy
	case mv.Broken == 1:
		return "1 connection through its NAT breaks" + remedy
	case mv.Broken > 0 || len(def.NATAddresses) == 0:
		return fmt.Sprintf("%d connections through its NAT break%s", mv.Broken, remedy)
	}
	return ""
}

// handOverGateways takes the job's handovers forward, and tells whether none is under way. Containers wait for that: one that is frozen
// would miss the announcement of the new gateway.
func (r *run) handOverGateways() (settled bool) {
	job := r.job
	if job.Kind != cluster.Evacuation || r.st.FormatInForce() < cluster.Format5 {
		return true
	}
	for def := range r.st.Networks().Where(func(d *cluster.NetworkDef) bool { return slices.Contains(job.Nodes, d.GatewayNode) }) {
		if !slices.ContainsFunc(job.Gateways, func(mv cluster.GatewayMove) bool { return mv.Network == def.Name }) {
			job.Gateways = append(job.Gateways, cluster.GatewayMove{Network: def.Name, From: def.GatewayNode, State: cluster.MovePending})
		}
	}
	settled = true
	for i := range job.Gateways {
		if mv := &job.Gateways[i]; mv.State.Open() {
			r.handOverGateway(mv)
			settled = settled && !mv.State.Open()
		}
	}
	return settled
}

func (r *run) handOverGateway(mv *cluster.GatewayMove) {
	def, exists := r.st.Networks().Get(mv.Network)
	here := slices.Contains(r.job.Nodes, def.GatewayNode)
	switch {
	case !exists:
		markGateway(mv, cluster.MoveGone, "", "")
	case !here && networks.HandedOver(def):
		if mv.State, mv.To = cluster.MoveDone, def.GatewayNode; def.Role.Lost != "" {
			markGateway(mv, cluster.MoveFailed, cluster.CodeConnectionsBreak, "it has moved, but its connections have not: "+def.Role.Lost)
		}
	case mv.State == cluster.MoveRunning:
		if cluster.Come(mv.Started.Add(gatewayPatience), r.now, gatewayPatience) {
			markGateway(mv, cluster.MoveFailed, cluster.CodeGatewayStuck, networks.GatewayProblem(r.st, def))
		}
	case !here: // somebody else has begun it
		mv.State, mv.Started = cluster.MoveRunning, r.now
	case r.job.Abort.State != "":
		markGateway(mv, cluster.MoveLeft, jobReason(r.job).Diagnostic.Code, r.job.Reason)
	case r.job.Paused || !r.spend():
	default:
		if chooseGateway(r.st, def, mv, r.job.Nodes); mv.To == "" {
			mv.State = cluster.MoveFailed
		} else if err := networks.MoveGateway(r.tx.Tx, def.Name, mv.To); err != nil {
			markGateway(mv, cluster.MoveFailed, cluster.CodeGatewayStuck, rpcerr.Message(err))
		} else {
			mv.State, mv.Started = cluster.MoveRunning, r.now
		}
	}
}

// awaitsGateways tells whether the job cannot end yet: a handover is open, or a gateway is about to do without one of its nodes as a witness.
func (r *run) awaitsGateways() bool {
	job := r.job
	if slices.ContainsFunc(job.Gateways, func(mv cluster.GatewayMove) bool { return mv.State.Open() }) {
		return true
	}
	return job.Kind == cluster.Evacuation && job.Abort.State == "" && !cluster.Come(job.Started.Add(gatewayPatience), r.now, gatewayPatience) &&
		slices.ContainsFunc(job.Nodes, func(node string) bool { return witnessOf(r.st, node) != "" })
}

// witnessOf names a network whose gateway is at work and may count on node.
func witnessOf(st *store.State, node string) string {
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.HasWitness(node) }) {
		if n, _ := st.Nodes().Get(def.GatewayNode); n.State == cluster.NodeOnline && def.MayAnswer(n.Name) {
			return def.Name
		}
	}
	return ""
}

// gatewayNeeds says why a gateway would suffer if node were powered off; empty if none would.
func gatewayNeeds(st *store.State, node string) string {
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.HoldsGateway(node) }) {
		return fmt.Sprintf("%s is still the gateway of network %s", node, def.Name)
	}
	if network := witnessOf(st, node); network != "" {
		return fmt.Sprintf("the gateway of network %s still counts on %s as its witness", network, node)
	}
	return ""
}

// unfinishedGateways lists the handovers that the job has not achieved.
func unfinishedGateways(job cluster.Maintenance) (items []string) {
	for _, mv := range job.Gateways {
		if mv.State == cluster.MoveFailed || mv.State == cluster.MoveLeft {
			items = append(items, fmt.Sprintf("gateway of network %s %s: %s", mv.Network, mv.State, record.ClipText(mv.Reason)))
		}
	}
	return items
}
