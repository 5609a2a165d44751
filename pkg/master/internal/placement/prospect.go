package placement

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// question is what would become of a node's containers.
type question struct {
	node string
	dies bool // else it is emptied
}

// witness is what the last answer to a question has counted on. It is never changed.
type witness struct {
	takes        map[string]amount // by node
	tight, stuck int               // see [Plan]
}

// Inspector answers such questions, within [Allocator.Inspect].
type Inspector struct{ a *Allocator }

// Inspect runs fn on the mirror, once that has the records up to st. It holds up previews, and nothing else.
func (a *Allocator) Inspect(ctx context.Context, st *store.State, fn func(Inspector)) error {
	m := a.mirror
	if err := m.mu.LockContext(ctx); err != nil {
		return err
	}
	defer m.mu.Unlock()
	m.sync(st)
	fn(Inspector{m})
	return nil
}

// Failover plans for the death of a node, after the steps of failovers that are due. Without a node the goals' nodes are silent already.
// keep is that of [Leeway].
func (in Inspector) Failover(node string, goals []Goal, due []scheduler.Step, keep map[string]bool) Plan {
	t := trial{model: in.a.model}
	defer t.undo()
	for _, s := range due {
		t.move(s.Container, s.To)
	}
	q := question{node, true}
	l := Leeway{Search: true, Keep: keep, explain: true}
	if node == "" {
		l.earlier = in.a.earlierPlans(in.a.deadNodes(goals))
		return in.a.without(q, goals, l)
	}
	p := in.a.without(q, goals, l)
	in.a.remember(q, in.a.witnessOf(goals, p))
	in.a.keepAnswer(node, p.inOrder(goals))
	return p
}

// Evacuation tells whether a node could be emptied live.
func (in Inspector) Evacuation(node string) cluster.Prospect {
	q := question{node, false}
	v := in.a.ask(q, Leeway{Search: true, explain: true})
	in.a.remember(q, v.witness)
	return v.Prospect
}

// verdict is the answer to a question.
type verdict struct {
	cluster.Prospect
	*witness
}

// ask answers by the records alone, so it takes a replica for fresh.
func (a *Allocator) ask(q question, l Leeway) verdict {
	var v verdict
	var goals []Goal
	note := func(ctid string, s Stuck) {
		if cl := a.taken.by[ctid]; !q.dies && (cl.fallback == cluster.FallbackLeave || cl.fallback == cluster.FallbackStop) {
			v.Fallbacks++
		} else if v.Stuck++; v.Stuck == 1 {
			v.Cause, v.Reason = s.Cause, "container "+a.label(ctid)+": "+rpcerr.Message(s.Err)
		}
	}
	for _, ctid := range slices.SortedFunc(maps.Keys(a.taken.on[q.node]), byCTID) {
		cl := a.taken.by[ctid]
		if c, _ := a.model.Container(ctid); c.Node != q.node || cl.leaving || q.dies && !cl.failsOver {
			continue
		}
		v.Containers++
		if g, s := a.goalOf(q, ctid, cl); s.Err != nil {
			note(ctid, s)
		} else if goals = append(goals, g); !q.dies && cl.runs && g.How != scheduler.Cold && a.LastCheck(ctid, cl.runGen).At.IsZero() {
			v.Unchecked++
		}
	}
	slices.SortStableFunc(goals, func(x, y Goal) int { return cmp.Compare(y.Priority, x.Priority) })
	p := a.without(q, goals, l)
	for _, g := range goals {
		if s, stuck := p.Stuck[g.CTID]; stuck {
			note(g.CTID, s)
		} else if step := p.Steps[g.CTID]; len(step.Relaxed) > 0 {
			v.Relaxed++
		}
		if !q.dies && p.Steps[g.CTID].Cold && a.taken.by[g.CTID].runs {
			v.Fallbacks++
		}
	}
	v.MakeRoom, v.witness = len(p.Room), a.witnessOf(goals, p)
	return v
}

func byCTID(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// goalOf says how a container would leave, or why not at all.
func (a *Allocator) goalOf(q question, ctid string, cl claim) (Goal, Stuck) {
	if q.dies {
		if !cl.shared && cl.replica == "" {
			return Goal{}, Stuck{Err: errors.New("its replica has no node"), Cause: cluster.StuckByReplica}
		}
		return Goal{CTID: ctid, To: cl.replica, How: scheduler.Cold, Priority: cl.priority}, Stuck{}
	}
	c, _ := a.model.Container(ctid)
	how, why := c.Claimed("").Leaves, cmp.Or(cl.stays, c.Fixed)
	if found := a.LastCheck(ctid, cl.runGen).Blockers; len(found) > 0 && cl.runs && how != scheduler.Stays {
		if how, why = scheduler.Blocked(cl.fallback), found.Error(); len(found.InAnyMode()) > 0 {
			how = scheduler.Stays
		}
	}
	if how == scheduler.Stays {
		return Goal{}, Stuck{Err: errors.New(record.ClipText(why)), Cause: cluster.StuckByBlockers}
	}
	return Goal{CTID: ctid, How: how}, Stuck{}
}

// without plans as if the node of a question were dead, or draining.
func (a *Allocator) without(q question, goals []Goal, l Leeway) Plan {
	if n, ok := a.hosts[q.node]; ok && len(goals) > 0 {
		defer a.setHost(n)
		if n.Draining = true; q.dies {
			n.State, n.Draining = cluster.NodeOffline, false
		}
		a.setHost(n)
	}
	l.Relax, l.quick = a.settings.Relax, true
	return a.planLoss(goals, l)
}

func (a *Allocator) witnessOf(goals []Goal, p Plan) *witness {
	w := &witness{takes: map[string]amount{}, tight: p.tight}
	for _, g := range goals {
		s, placed := p.Steps[g.CTID]
		if c, _ := a.model.Container(g.CTID); placed && !g.Idle {
			w.takes[s.To] = w.takes[s.To].add(amountOf(c), 1)
		} else if !g.Idle {
			w.stuck++
		}
	}
	return w
}

func (s *shared) remember(q question, w *witness) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node := range cmp.Or(s.witnesses[q], &witness{}).takes {
		if delete(s.counted[node], q); len(s.counted[node]) == 0 {
			delete(s.counted, node)
		}
	}
	for node, x := range w.takes {
		if s.counted[node] == nil {
			s.counted[node] = map[question]amount{}
		}
		s.counted[node][q] = x
	}
	if s.witnesses[q] = w; len(w.takes)+w.tight == 0 {
		delete(s.witnesses, q)
	}
}

// because adds a cause to a refusal.
func because(err error, cause string) error {
	return rpcerr.Because(err, "%s (%s)", rpcerr.Message(err), cause)
}
