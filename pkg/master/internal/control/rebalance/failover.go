package rebalance

import (
	"context"
	"maps"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// sparingRounds is how often a plan is made again without the moves that would take a failover's room.
const sparingRounds = 4

// tiny is a difference of rounding.
const tiny = 1e-9

// heatOf returns a function that moves a container in a model, and tells how much heat that adds. Only what is measured counts: a failover's
// room comes after that, and before reservations above their high water.
func heatOf(v balance.View) func(ctid, to string) float64 {
	prof := balance.Profile(v.Settings)
	for i, d := range prof.Dims {
		if d.Name == "memory" || d.Name == "disk" {
			prof.Dims[i].High = 0
		}
	}
	m := scheduler.NewModelFor(v.Snapshot, prof)
	return func(ctid, to string) float64 {
		before := m.Objective().Heat
		if c, ok := m.Container(ctid); ok {
			c.Node = to
			m.SetContainer(c)
		}
		return m.Objective().Heat - before
	}
}

// restoring returns the moves that a failover would have to wait for, where making them now leaves more failovers ready. held are the
// containers that must stay.
func (ctl *Controller) restoring(ctx context.Context, v balance.View, held map[string]string, most int) (moves []scheduler.Move) {
	room := ctl.Room(ctx)
	if len(room) == 0 {
		return nil
	}
	free := map[string]string{} // the nodes of those that can move, by CTID
	for _, c := range v.Snapshot.Containers {
		if c.Fixed == "" && held[c.ID] == "" {
			free[c.ID] = c.Node
		}
	}
	heat := heatOf(v)
	_ = ctl.Preview(ctx, func(tx *placement.Txn) error { // without it nothing moves
		for _, dies := range slices.Sorted(maps.Keys(room)) {
			steps, nodes := room[dies], []string{dies}
			for _, s := range steps {
				nodes = append(nodes, s.From, s.To)
			}
			if len(moves)+len(steps) > most || slices.ContainsFunc(steps, func(s scheduler.Step) bool { return free[s.Container] != s.From }) {
				continue
			}
			added := 0.0
			for _, s := range steps {
				added += heat(s.Container, s.To)
			}
			if before := tx.Unready(nodes); added > tiny || !hold(tx, steps) || tx.Unready(nodes) >= before {
				for _, s := range steps {
					tx.Release(s.Container)
					heat(s.Container, s.From)
				}
				continue
			}
			for _, s := range steps {
				delete(free, s.Container)
				moves = append(moves, scheduler.Move{Container: s.Container, From: s.From, To: s.To, Why: "makes room for the failover of " + s.RoomFor})
			}
		}
		return nil
	})
	return moves
}

// hold counts each container on its target, if that takes it while all nodes are there.
func hold(tx *placement.Txn, steps []scheduler.Step) bool {
	for _, s := range steps {
		c, ok := tx.State().Containers().Get(s.Container)
		if _, err := tx.Choose(placement.Request{Container: c, Arrival: placement.Live, Node: s.To}); !ok || err != nil {
			return false
		}
		tx.HoldOn(c, s.To)
	}
	return true
}

// sparing calls plan until no move that only evens nodes out takes a failover's room. first are moves that come before. plan may return nil.
func (ctl *Controller) sparing(ctx context.Context, v balance.View, first []scheduler.Move, plan func(balance.View) *scheduler.Plan) *scheduler.Plan {
	v.Snapshot.Containers = slices.Clone(v.Snapshot.Containers)
	edit := func(ctid string, change func(*scheduler.Container)) {
		change(&v.Snapshot.Containers[slices.IndexFunc(v.Snapshot.Containers, func(c scheduler.Container) bool { return c.ID == ctid })])
	}
	for _, m := range first {
		edit(m.Container, func(c *scheduler.Container) { c.Node, c.Fixed = m.To, "makes room for a failover" })
	}
	for round := 1; ; round++ {
		p := plan(v)
		if p == nil {
			return nil
		}
		bad := ctl.crowding(ctx, v, first, p)
		if len(bad) == 0 {
			return p
		} else if round == sparingRounds {
			return balance.Cut(p, bad[0])
		}
		for _, i := range bad {
			edit(p.Moves[i].Container, func(c *scheduler.Container) { c.Avoid = append(slices.Clip(c.Avoid), p.Moves[i].To) })
		}
	}
}

// crowding returns the places of the moves that would do so.
func (ctl *Controller) crowding(ctx context.Context, v balance.View, first []scheduler.Move, p *scheduler.Plan) (bad []int) {
	if len(p.Moves) == 0 {
		return nil
	}
	heat := heatOf(v)
	_ = ctl.Preview(ctx, func(tx *placement.Txn) error { // without it the plan stands
		record := func(m scheduler.Move) cluster.Container {
			c, _ := tx.State().Containers().Get(m.Container)
			return c
		}
		for _, m := range first {
			tx.HoldOn(record(m), m.To)
		}
		was := p.Before
		for i, m := range p.Moves[:min(len(p.Moves), maxSteps)] {
			if needed := heat(m.Container, m.To) < -tiny || m.After.Debt < was.Debt-tiny; needed {
				tx.HoldOn(record(m), m.To)
			} else if tx.TakesFailoverRoom(record(m), m.To) {
				bad = append(bad, i)
			}
			was = m.After
		}
		return nil
	})
	return bad
}
