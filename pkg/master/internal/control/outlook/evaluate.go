package outlook

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// evaluation is an answer in the making.
type evaluation struct {
	*Controller
	*Answer
	st  *store.State
	off string // why there would be no failover at all

	spared map[string]bool
}

// evaluate plans as failovers would: first for the nodes that are silent already, and then, beside those, for each other node as if it
// alone had died.
func (ctl *Controller) evaluate(ctx context.Context, st *store.State) (*Answer, error) {
	voters, err := ctl.Voters(ctx)
	if err != nil {
		return nil, err
	}
	e := evaluation{Controller: ctl, st: st, spared: ctl.Spared(st, time.Now()),
		Answer: &Answer{Checked: time.Now(), Nodes: []cluster.NodeOutlook{}, Containers: make(map[string]ha.Outlook, len(ctl.Latest().Containers)), rev: st.Rev()}}
	if meta, _ := st.Meta(); meta.HA.Disarmed {
		e.off = "failover is disarmed"
	} else if voters < cluster.MinVoters {
		e.off = "too few masters vote"
	}
	var silent []string
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return !n.State.Reporting() }) {
		silent = append(silent, n.Name)
	}
	var due []scheduler.Step
	if err := ctl.Allocator.Inspect(ctx, st, func(in placement.Inspector) { _, due = e.failover(in, "", silent, nil) }); err != nil {
		return nil, err
	}
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.State.Reporting() }) {
		one := cluster.NodeOutlook{Node: n.Name}
		if err := cmp.Or(ctx.Err(), ctl.Allocator.Inspect(ctx, st, func(in placement.Inspector) {
			one.Failover, _ = e.failover(in, n.Name, []string{n.Name}, due)
			one.Evacuation = in.Evacuation(n.Name)
		})); err != nil {
			return nil, err
		}
		e.Nodes = append(e.Nodes, one)
	}
	return e.Answer, nil
}

// failover notes the outlook of each container of some nodes, and returns their sum and the moves. See [placement.Inspector.Failover].
func (e evaluation) failover(in placement.Inspector, dies string, nodes []string, due []scheduler.Step) (sum cluster.Prospect, moves []scheduler.Step) {
	var all []cluster.Container
	for _, node := range nodes {
		all = slices.AppendSeq(all, e.st.ContainersOn(node))
	}
	if all = slices.DeleteFunc(all, func(c cluster.Container) bool { return !c.Spec.HA }); len(all) == 0 && dies == "" {
		return sum, nil
	}
	slices.SortFunc(all, ha.ByPriority)
	seen, _ := e.Reports.Snapshot()
	now, hindered := time.Now(), map[string]string{}
	var goals []placement.Goal
	for _, c := range all {
		g, err := ha.GoalOf(e.st, c, seen, now, e.Leases)
		if c.Migration == "" { // one that is open ends with either of its nodes
			hindered[c.CTID] = ha.Hindrance(e.st, c, seen, now, e.Leases)
		}
		if err != nil {
			e.Containers[c.CTID] = ha.Outlook{Node: c.Node, NoTarget: rpcerr.Message(err), Cause: cluster.StuckByReplica}
			continue
		}
		g.Idle = !toRun(c) || hindered[c.CTID] != ""
		goals = append(goals, g)
	}
	p := in.Failover(dies, goals, due, e.spared)
	for _, g := range goals {
		e.Containers[g.CTID] = outlookOf(p, g)
		if s, ok := p.Steps[g.CTID]; ok && !g.Idle {
			moves = append(moves, s)
		}
	}
	for _, c := range all {
		o := e.Containers[c.CTID]
		o.Node = c.Node
		if e.Containers[c.CTID] = o; !toRun(c) {
			continue
		}
		if why := cmp.Or(e.off, hindered[c.CTID]); why != "" {
			o.NoTarget, o.Cause = why, cluster.StuckByFailover
		}
		if sum.Containers++; o.NoTarget == "" {
			sum.Relaxed += min(len(o.Relaxed), 1)
		} else if sum.Stuck++; sum.Stuck == 1 {
			sum.Cause, sum.Reason = o.Cause, "container "+record.Label(c)+": "+o.NoTarget
		}
	}
	for _, s := range p.Room {
		c, _ := e.st.Containers().Get(s.Container)
		if sum.MakeRoom++; toRun(c) && e.Allocator.LastCheck(c.CTID, c.RunGen).At.IsZero() {
			sum.Unchecked++
		}
	}
	return sum, append(moves, p.Room...)
}

func toRun(c cluster.Container) bool { return c.Want == cluster.WantRunning || c.Reboot }

func outlookOf(p placement.Plan, g placement.Goal) ha.Outlook {
	if s, stuck := p.Stuck[g.CTID]; stuck {
		return ha.Outlook{NoTarget: rpcerr.Message(s.Err), Cause: s.Cause}
	}
	s := p.Steps[g.CTID]
	o := ha.Outlook{Others: p.Others[g.CTID], Relaxed: s.Relaxed}
	if len(o.Others) == 0 {
		o.Others = []string{s.To}
	}
	for _, room := range p.Room {
		if room.RoomFor == g.CTID {
			o.Room = append(o.Room, room)
		}
	}
	return o
}

// Room returns, for each node whose failover would have to wait for other moves, those moves.
func (a *Answer) Room() map[string][]scheduler.Step {
	room := map[string][]scheduler.Step{}
	for _, o := range a.Containers {
		if len(o.Room) > 0 {
			room[o.Node] = append(room[o.Node], o.Room...)
		}
	}
	for _, steps := range room {
		slices.SortFunc(steps, func(x, y scheduler.Step) int { return cmp.Or(x.Stage-y.Stage, cmp.Compare(x.Container, y.Container)) })
	}
	return room
}
