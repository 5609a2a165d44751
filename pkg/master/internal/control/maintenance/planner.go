package maintenance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// planner turns the containers of one job into the scheduler's goals and its answer into moves, and reserves their capacity in tx.
type planner struct {
	ctl    *Controller
	tx     *placement.Txn
	job    *cluster.Maintenance
	now    time.Time
	survey Survey
	rank   map[string]int // see [scheduler.Latitude]
	advice string         // the options with which a blocked plan would go through
}

func (ctl *Controller) newPlanner(tx *placement.Txn, job *cluster.Maintenance, now time.Time) *planner {
	return &planner{ctl: ctl, tx: tx, job: job, now: now, rank: targetRanks(tx.State(), job.Rolling)}
}

// targetRanks makes a rolling job prefer the nodes that it has finished, then those that it will not touch.
func targetRanks(st *store.State, rolling string) map[string]int {
	r, _ := st.Rollings().Get(rolling)
	rank := map[string]int{}
	for _, n := range r.Nodes {
		if rank[n.Name] = 1; n.Stage == cluster.RollingDone {
			rank[n.Name] = -1
		}
	}
	return rank
}

// Wish is a container that a job is to move.
type Wish struct {
	cluster.Container
	To      string // the only target allowed; empty: any
	RoomFor string // see [cluster.PlannedMove]
}

// Anywhere wishes the containers off their nodes.
func Anywhere(containers []cluster.Container) []Wish {
	wishes := make([]Wish, len(containers))
	for i, c := range containers {
		wishes[i].Container = c
	}
	return wishes
}

// policy is the fallback in force for a move of c. One that only makes room is never worth a stop.
func (p *planner) policy(c cluster.Container, mv *cluster.PlannedMove) cluster.Fallback {
	f := cmp.Or(p.job.Options.Overrides[c.CTID], c.Spec.Fallback, p.job.Options.Fallback)
	if mv.RoomFor != "" || p.job.Kind == cluster.Restoration && (f == "" || f == cluster.FallbackStop) {
		return cluster.FallbackLeave
	}
	return cmp.Or(f, cluster.FallbackRefuse)
}

// staged tells whether all masters run a job's moves in stages, without which none can make room.
func (p *planner) staged() bool { return p.tx.State().FormatInForce() >= cluster.Format5 }

// latitude is what the job's options allow. No container that has a move in it, or a blocker, makes room.
func (p *planner) latitude(makeRoom bool) scheduler.Latitude {
	l := scheduler.Latitude{MakeRoom: makeRoom && !p.job.Options.NoMakeRoom && p.staged(), MoveGroups: true, Relax: p.job.Options.Relax,
		Rank: p.rank, Keep: map[string]bool{}}
	for ctid, found := range p.survey.Blockers {
		l.Keep[ctid] = len(found) > 0
	}
	for _, mv := range p.job.Moves {
		l.Keep[mv.CTID] = l.Keep[mv.CTID] || mv.RoomFor == "" || mv.State != cluster.MovePending
	}
	return l
}

// newMove is the move of c before it has a target: live, cold if c is stopped, or with a start if its last one has failed.
func newMove(c cluster.Container, roomFor string) cluster.PlannedMove {
	mv := cluster.PlannedMove{CTID: c.CTID, Name: c.Name, From: c.Node, Mode: cluster.ModeAuto, State: cluster.MovePending, RoomFor: roomFor}
	if restarted(c).Want == cluster.WantStopped {
		mv.Mode = cluster.ModeCold
	} else if c.StartFailed() {
		mv.Mode = cluster.ModeRestart
	}
	return mv
}

// restarted is c as it will be when a restart that is under way has ended. Its move waits for that.
func restarted(c cluster.Container) cluster.Container {
	if c.Reboot {
		c.Want = cluster.WantRunning
	}
	return c
}

// departure says how c can leave. why is what rules out a live move, or any; note is what the job expects to overcome.
func (p *planner) departure(c cluster.Container, mv *cluster.PlannedMove) (how scheduler.Departure, why, note string) {
	if found := p.survey.Blockers[c.CTID].InAnyMode(); len(found) > 0 {
		return scheduler.Stays, found.Error(), ""
	}
	c, policy := restarted(c), p.policy(c, mv)
	if how, why = p.tx.Departure(c, policy); why != "" || c.Want == cluster.WantStopped {
		return how, why, ""
	}
	if why, note = p.survey.blocker(c, p.job.Options.KeepSessions || mv.RoomFor != ""); why != "" {
		how = scheduler.Blocked(policy)
	}
	return how, why, note
}

// plan returns a move for each wish, and those that make room for them.
func (p *planner) plan(wishes []Wish, makeRoom bool) []cluster.PlannedMove {
	var goals []scheduler.Goal
	moves, at := make([]cluster.PlannedMove, len(wishes)), map[string]int{}
	for i, w := range wishes {
		p.tx.Unplan(w.CTID)
		mv := &moves[i]
		*mv, at[w.CTID] = newMove(w.Container, w.RoomFor), i
		how, why, note := p.departure(w.Container, mv)
		if explain(mv, about(mv, cluster.CodeBlocked, cmp.Or(why, note))); w.State == cluster.ContainerDestroying {
			mv.Mode = ""
		} else {
			goals = append(goals, scheduler.Goal{ID: w.CTID, To: w.To, How: how})
		}
	}
	l := p.latitude(makeRoom)
	found := p.tx.Relocate(goals, l)
	p.advise(goals, found, l)
	for _, s := range found.Steps {
		c, _ := p.tx.State().Containers().Get(s.Container)
		if s.RoomFor != "" {
			moves, at[c.CTID] = append(moves, newMove(c, s.RoomFor)), len(moves)
		}
		p.assign(&moves[at[c.CTID]], c, s)
	}
	for _, t := range found.Stuck {
		w, mv := wishes[at[t.Container]], &moves[at[t.Container]]
		why := cmp.Or(p.refusalOf(w, t), moveReason(mv))
		if p.policy(w.Container, mv) != cluster.FallbackStop || w.State == cluster.ContainerFailed {
			p.stay(w.Container, mv, why)
		} else {
			p.fallBack(w.Container, mv, why)
		}
	}
	return moves
}

// assign gives a move the target of a step, and reserves it.
func (p *planner) assign(mv *cluster.PlannedMove, c cluster.Container, s scheduler.Step) {
	mv.To, mv.Relaxed = s.To, s.Relaxed
	if p.staged() {
		mv.Stage = s.Stage
	}
	switch {
	case s.Cold && restarted(c).Want == cluster.WantRunning && mv.Fallback == "":
		if why := cmp.Or(moveReason(mv), about(mv, cluster.CodeNoRoom, "no node can take it live")); !p.fallBack(c, mv, why) {
			explain(mv, why)
		}
	case mv.Fallback == "":
		explain(mv, cmp.Or(purpose(p.job.Kind, *mv), moveReason(mv)))
		if why := p.survey.Unchecked[c.CTID]; why != "" && cluster.Live(mv.Mode) {
			explain(mv, about(mv, cluster.CodeUnchecked, strings.TrimPrefix(mv.Reason+"; not checked: "+why, "; ")))
		}
	}
	p.tx.Plan(c, s.To)
}

// purpose is the note on a move that is more than a container's way off or back to its node; empty for others.
func purpose(kind cluster.MaintenanceKind, mv cluster.PlannedMove) diag.Message {
	if mv.RoomFor != "" && kind == cluster.Restoration {
		return about(&mv, cluster.CodeSideMove, "moves with the return of "+mv.RoomFor)
	}
	return about(&mv, cluster.CodeSideMove, scheduler.Step{RoomFor: mv.RoomFor, Relaxed: mv.Relaxed}.Why())
}

// refusalOf says why a goal is stuck. A named target is explained in more detail than the scheduler's filters give.
func (p *planner) refusalOf(w Wish, t scheduler.Stuck) diag.Message {
	if w.To != "" && t.Why != "" && len(w.Spec.Rules.Affinity) == 0 {
		defer p.tx.Relax(p.job.Options.Relax)()
		if _, err := p.tx.Choose(placement.Request{Container: w.Container, Arrival: placement.ArrivalOf(w.Container, cluster.ModeAuto), Node: w.To}); err != nil {
			return rpcerr.Reason(err)
		}
	}
	return diag.About(cluster.CodeNoRoom, cluster.ContainerRef(w.CTID), t.Why)
}

// advise looks for the options with which the stuck goals would be reached.
func (p *planner) advise(goals []scheduler.Goal, found scheduler.Relocation, l scheduler.Latitude) {
	stuck := func(t scheduler.Stuck) bool { return t.Why != "" }
	if p.advice = ""; !slices.ContainsFunc(found.Stuck, stuck) || p.job.State != cluster.JobPlanned || !p.staged() {
		return
	}
	l.Relax, l.MakeRoom = cluster.RuleKinds(), true
	if found = p.tx.Relocate(goals, l); slices.ContainsFunc(found.Stuck, stuck) {
		return
	}
	var options []string
	for _, s := range found.Steps {
		if s.RoomFor != "" && p.job.Options.NoMakeRoom {
			options = append(options, "without --no-make-room")
		}
		for _, kind := range s.Relaxed {
			options = append(options, "with --relax "+string(kind))
		}
	}
	if slices.Sort(options); len(options) > 0 {
		p.advice = "they can be placed " + strings.Join(slices.Compact(options), " and ")
	}
}

// fallBack switches mv to a restart or a stop if its policy allows one. Nothing else in this package does.
func (p *planner) fallBack(c cluster.Container, mv *cluster.PlannedMove, why diag.Message) bool {
	switch policy := p.policy(c, mv); {
	case policy == cluster.FallbackRestart && restarted(c).Want == cluster.WantRunning:
		mv.Mode, mv.Fallback = cluster.ModeRestart, policy
	case policy == cluster.FallbackStop:
		mv.Mode, mv.Fallback = cluster.ModeCold, policy
	default:
		return false
	}
	explain(mv, why)
	return true
}

// stay marks a container that cannot move. Unless its policy accepts that, it blocks the plan.
func (p *planner) stay(c cluster.Container, mv *cluster.PlannedMove, why diag.Message) {
	mv.To, mv.Mode, mv.Fallback = "", "", ""
	mark(mv, cluster.MoveBlocked, why)
	if p.policy(c, mv) == cluster.FallbackLeave {
		mv.State = cluster.MoveLeft
	}
}

func schedulable(n *cluster.Node) bool { return n.State == cluster.NodeOnline && !n.Cordoned }

func unplaced(moves []cluster.PlannedMove) (n int) {
	for _, mv := range moves {
		if mv.To == "" {
			n++
		}
	}
	return n
}

// estimate fills in the expected cost. Bytes are before compression and the reuse of template files.
func (p *planner) estimate(mv *cluster.PlannedMove) {
	c, ok := p.tx.State().Containers().Get(mv.CTID)
	if !ok || mv.To == "" {
		return
	}
	used := cmp.Or(p.ctl.Usage(c), &cluster.Usage{})
	if cluster.Live(mv.Mode) {
		// Until it has load figures, the cost model assumes that the whole limit is in use.
		c.Spec.Resources.MemoryBytes = cmp.Or(used.MemoryBytes, c.Spec.Resources.MemoryBytes)
		predicted := p.ctl.Mover.Estimate(p.tx, c, mv.To, migration.Request{Twins: p.job.Options.Twins}, p.now)
		mv.Estimate = cluster.MoveCost{Bytes: predicted.Bytes, Downtime: predicted.Frozen}
	}
	mv.Estimate.Bytes += p.tx.BytesToSend(c, mv.To, c.Spec.LocalBytes(used.DiskBytes))
}

// finish stores the moves in the job, and notes what blocks it. Within a stage the largest go first, so that no long one runs alone at
// the end.
func (p *planner) finish(moves []cluster.PlannedMove) {
	var blocked []string
	var first cluster.Diagnostic
	var oneWay record.OneWayMoves
	own := 0
	for i := range moves {
		mv := &moves[i]
		p.estimate(mv)
		p.markOneWay(mv, &oneWay)
		if limit := p.job.Options.MaxDowntime; limit > 0 && mv.Estimate.Downtime > limit {
			explain(mv, about(mv, cluster.CodeLongPause, "may exceed --max-downtime; its agent decides before the freeze"))
		}
		if mv.State == cluster.MoveBlocked {
			blocked, first = append(blocked, label(*mv)+": "+mv.Reason), cmp.Or(first, mv.Diagnostic)
		}
		if mv.RoomFor == "" {
			own++
		}
	}
	slices.SortStableFunc(moves, func(a, b cluster.PlannedMove) int {
		return cmp.Or(cmp.Compare(a.Stage, b.Stage), cmp.Compare(b.Estimate.Bytes, a.Estimate.Bytes))
	})
	p.job.Moves = append([]cluster.PlannedMove{}, moves...)
	switch {
	case len(blocked) > 0:
		p.job.Diagnostic, p.job.Reason = first, fmt.Sprintf("%d of %d containers cannot move: %s; %s", len(blocked), own, brief(blocked),
			cmp.Or(p.advice, "remove the cause, or choose another --fallback"))
	case len(moves) > cluster.MaxMaintenanceMoves:
		p.job.Reason, p.job.Diagnostic = diag.Say(cluster.CodeLimited, "with those that make room %d containers would move, and one job takes at most %d; name fewer nodes",
			len(moves), cluster.MaxMaintenanceMoves).Parts()
	}
	p.warnOfIdentities()
	p.job.Warn(cluster.CodeOneWay, cluster.Ref{}, oneWay.Warnings()...)
	if most := perNode(p.tx.State(), p.job) * len(p.job.Nodes); p.job.Options.Parallel > most {
		p.job.Warn(cluster.CodeLimited, cluster.Ref{}, fmt.Sprintf("the cluster's migration limits allow only %d moves at a time", most))
	}
}

// markOneWay notes in mv and in all whether its container could return live from its present target.
func (p *planner) markOneWay(mv *cluster.PlannedMove, all *record.OneWayMoves) {
	mv.OneWay = all.Mark(p.tx.State(), mv.CTID, mv.Mode, mv.From, mv.To)
}

// warnOfIdentities passes on the agents' warnings about the job's live moves.
func (p *planner) warnOfIdentities() {
	var all []diag.Message
	for _, mv := range p.job.Moves {
		if text := p.survey.Warnings[mv.CTID]; text != "" && mv.To != "" && cluster.Live(mv.Mode) {
			all = append(all, diag.Say(cluster.CodeIdentityChanges, "container %s: %s", cluster.ContainerRef(mv.CTID), text))
		}
	}
	for _, w := range diag.Abridge(all, "have files open for writing whose numbers change") {
		if !slices.Contains(p.job.Warnings, w.Text) {
			p.job.Warn(w.Diagnostic.Code, w.Diagnostic.Object, w.Text)
		}
	}
}
