package placement

import (
	"fmt"
	"maps"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// Relocate plans moves with the filters of [Txn.Choose], and reserves nothing. Containers with a reservation make no room.
func (tx *Txn) Relocate(goals []scheduler.Goal, l scheduler.Latitude) scheduler.Relocation {
	tx.Nodes().Watch()
	tx.a.measureFree()
	tx.a.measureUsed()
	keep := maps.Clone(tx.a.planned.ctids)
	for ctid, kept := range l.Keep {
		keep[ctid] = keep[ctid] || kept
	}
	l.Keep = keep
	return scheduler.Relocate(tx.a.model, goals, l)
}

// Departure says how an evacuation with a fallback policy moves c; see [scheduler.DepartureOf].
func (tx *Txn) Departure(c cluster.Container, policy cluster.Fallback) (how scheduler.Departure, why string) {
	if found := tx.a.Immovable(c); len(found) > 0 {
		return scheduler.Stays, found.Error()
	}
	return scheduler.DepartureOf(c, policy)
}

// Broken returns the kinds of rules that a container breaks where it is.
func (tx *Txn) Broken(ctid string) []cluster.RuleKind { return tx.a.model.Broken(ctid) }

// Relax makes [Txn.Choose] ignore spread groups and these kinds of rules until undo is called. It is for a move that was planned as a
// part of a whole.
func (tx *Txn) Relax(kinds []cluster.RuleKind) (undo func()) {
	tx.relax = func(r cluster.Rules) cluster.Rules {
		r.Spread = nil
		return r.Without(kinds)
	}
	return func() { tx.relax = nil }
}

// roomHint names the migrations after which a new container would fit; empty if none are found.
func (tx *Txn) roomHint(q scheduler.Request, node string) string {
	var commands []string
	for _, s := range tx.a.model.RoomFor(q, node, tx.a.planned.ctids) {
		commands = append(commands, fmt.Sprintf("'migrate %s --to %s'", s.Container, s.To))
	}
	if len(commands) == 0 {
		return ""
	}
	return "; it would fit after " + strings.Join(commands, " and ")
}
