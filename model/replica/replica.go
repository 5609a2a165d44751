package replica

import (
	"math/bits"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/model/search"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	maxWrites = 2
	tick      = time.Minute // from one write to the next; the container may lose one
)

type model struct {
	mutant  Mutant
	records *records
}

type emitter func(to state, what string, host uint8)

// Explore searches all states with so many hosts cut off, and so many migrations and moves of the replica.
func Explore(faults, orders uint8, mutant Mutant) search.Result {
	m := model{mutant, &records{ids: map[string]uint16{}}}
	c := cluster.Container{Node: names[0], Epoch: 1, Spec: cluster.Spec{HA: true, Replica: cluster.ReplicaAuto, MaxDataLoss: tick}}
	c.ReplicateTo(names[1])
	first := state{record: m.records.put(c), faults: faults, orders: orders}
	first.hosts[0].live.epoch = 1
	return search.Run(func() search.Protocol[state] { return m }, first)
}

// Check implements [search.Protocol].
func (model) Check(s *state) string { return promises[s.broken] }

// Settled implements [search.Protocol].
func (m model) Settled(s *state) bool {
	c := m.records.get(s.record)
	for i, h := range s.hosts {
		if own := names[i] == c.Node; h.runs != own || h.staged.epoch != 0 || !own && h.live.epoch != 0 {
			return false
		}
	}
	return s.whole(c)
}

// whole tells whether the masters know the container to be complete on its host.
func (s *state) whole(c *cluster.Container) bool {
	h := s.hosts[index(c.Node)]
	return !h.cut && !s.committed && !c.Replica.Promote && h.live.epoch == uint8(c.Epoch)
}

// Next implements [search.Protocol].
func (m model) Next(s state, emit func(state, string, uint8)) {
	c := m.records.get(s.record)
	for i := range uint8(hosts) {
		world(s, i, emit)
		if !s.hosts[i].cut {
			m.agent(s, c, i, emit)
			m.replicate(s, c, i, emit)
			m.operator(s, c, i, emit)
		}
	}
	m.masters(s, c, emit)
}

func world(s state, i uint8, emit emitter) {
	h := s.hosts[i]
	if t := s; h.runs && s.clock < maxWrites {
		t.hosts[i].live.writes |= 1 << s.clock
		t.shown, t.clock = t.hosts[i].live.writes, s.clock+1
		emit(t, "writes", i)
	}
	if t := s; h.cut && h.runs {
		t.hosts[i].runs = false
		emit(t, "its guard kills the container", i)
	}
	if s.hosts[i].cut = !h.cut; h.cut {
		emit(s, "returns", i)
	} else if s.faults > 0 {
		s.faults--
		emit(s, "is cut off", i)
	}
}

// remove deletes a copy, and compares it with what the owner is left with.
func (s *state) remove(c *cluster.Container, f *files) {
	writes := f.writes
	*f = files{}
	if o := s.hosts[index(c.Node)]; writes&^(o.live.writes|o.staged.writes|o.standby.writes) != 0 {
		s.broken = 2
	}
}

// agent does the one thing that is next for the host's own copy.
func (m model) agent(s state, c *cluster.Container, i uint8, emit emitter) {
	h, own, what := &s.hosts[i], names[i] == c.Node, ""
	old := h.live.epoch != 0 && h.live.epoch < uint8(c.Epoch)
	switch {
	case h.staged.epoch != 0 && own:
		s.remove(c, &h.standby)
		h.live, h.staged, what = h.staged, files{}, "releases"
	case h.staged.epoch != 0: // the source has the same
		h.staged, what = files{}, "discards what is staged"
	case old && s.committed && s.source == i:
		return
	case old && c.Keeps(names[i], cluster.Epoch(h.live.epoch)):
		h.live, h.source, h.runs, what = files{}, false, false, "sets its copy aside"
	case old && h.source && c.Demotes(names[i]):
		h.standby, h.live, h.source, what = h.live, files{}, false, "makes its copy a replica"
	case old && (h.source || s.whole(c)):
		s.remove(c, &h.live)
		h.source, h.runs, what = false, false, "removes its copy"
	case own && c.Replica.Promote && h.live.epoch == 0 && h.standby.epoch != 0:
		if bits.OnesCount8(s.shown&^h.standby.writes) > 1 {
			s.broken = 3
		}
		h.live, h.standby, what = files{epoch: uint8(c.Epoch), writes: h.standby.writes}, files{}, "promotes its replica"
		s.shown = h.live.writes
	case own && !h.runs && h.live.epoch == uint8(c.Epoch):
		if slices.ContainsFunc(s.hosts[:], func(o host) bool { return o.runs }) {
			s.broken = 1
		}
		h.runs, what = true, "starts it"
	default:
		return
	}
	emit(s, what, i)
}

func (m model) replicate(s state, c *cluster.Container, i uint8, emit emitter) {
	switch h := &s.hosts[i]; {
	case c.KeepsReplica(names[i], h.standby.held(s.clock)):
	case c.Replica.Node == names[i] && s.whole(c) && h.live.epoch+h.staged.epoch == 0:
		s.remove(c, &h.standby)
		h.standby = s.hosts[index(c.Node)].live
		h.standby.at = s.clock
		emit(s, "takes a round", i)
	case h.standby.epoch != 0 && !slices.Contains(c.Replica.Nodes(), names[i]) && (s.whole(c) || m.mutant == DropUnsettled):
		s.remove(c, &h.standby)
		emit(s, "drops its replica", i)
	}
}

// operator sends the replica or the container to host i. A container without a replica gets one unasked.
func (m model) operator(s state, c *cluster.Container, i uint8, emit emitter) {
	if !s.whole(c) || names[i] == c.Node || c.KeepsReplica(names[i], s.hosts[i].standby.held(s.clock)) {
		return
	}
	if t, next := s, *c; c.Replica.Node == "" || s.orders > 0 && c.Replica.Node != names[i] {
		if c.Replica.Node != "" {
			t.orders--
		}
		next.ReplicateTo(names[i])
		t.record = m.records.put(next)
		emit(t, "is to have the replica", i)
	}
	from, to := &s.hosts[index(c.Node)], &s.hosts[i]
	if s.orders == 0 || to.live.epoch+to.staged.epoch != 0 {
		return
	}
	next := *c
	next.Node, next.Epoch = names[i], c.Epoch+1
	next.Replica = next.ReplicaAfter(cluster.Migration{Source: c.Node, Target: names[i], Epoch: c.Epoch, Standby: true})
	from.runs, from.source, from.live.at, to.staged = false, true, s.clock, files{epoch: uint8(next.Epoch), writes: from.live.writes}
	s.record, s.committed, s.source, s.orders = m.records.put(next), true, index(c.Node), s.orders-1
	emit(s, "a migration to it is committed", i)
}
