package placement

import (
	"maps"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// Way is what it takes to start a container on a node that would not take it as it is.
type Way struct {
	Relaxed []cluster.RuleKind
	Room    []scheduler.Step // see [Plan], also for Waits
	Waits   bool
}

// rescue is the state of [Txn.Rescue].
type rescue struct {
	Leeway
	ways map[[2]string]Way // by CTID and node
}

// Rescue has [Txn.Choose] search for a container that goes on from a copy, as [Txn.PlanLoss] does, until undo is called. The rules that
// the settings relax are added to those of l. The caller has to ask [Txn.WayTo] about the node that it takes.
func (tx *Txn) Rescue(l Leeway) (undo func()) {
	l.Search, l.Relax = true, tx.a.settings.Relaxing(l.Relax)
	tx.rescue = &rescue{l, map[[2]string]Way{}}
	return func() { tx.rescue = nil }
}

// WayTo is zero if Choose has found the node without a search.
func (tx *Txn) WayTo(ctid, node string) Way { return tx.rescue.ways[[2]string{ctid, node}] }

// rescued is the search of Choose after a refusal.
func (tx *Txn) rescued(r Request, refused error) (cluster.Node, error) {
	a, c, l := tx.a, r.Container, tx.rescue.Leeway
	t := trial{model: a.model}
	defer t.undo()
	t.change(c.CTID, func(was *scheduler.Container) { *was = a.container(c) })
	l.Keep = maps.Clone(a.tentative) // they are not where the transaction has them yet
	maps.Copy(l.Keep, tx.rescue.Keep)
	a.measureFree()
	p := a.planLoss([]Goal{{CTID: c.CTID, To: r.Node, How: scheduler.Cold, Exclude: r.Exclude}}, l)
	s, found := p.Steps[c.CTID]
	if !found || !p.Waits && len(s.Relaxed) == 0 { // the second: the refusal has a cause that the model does not know
		return cluster.Node{}, refused
	}
	tx.rescue.ways[[2]string{c.CTID, s.To}] = Way{s.Relaxed, p.Room, p.Waits}
	n, _ := tx.State().Nodes().Get(s.To)
	return n, nil
}
