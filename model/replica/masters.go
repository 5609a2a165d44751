package replica

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
)

func (m model) masters(s state, was *cluster.Container, emit emitter) {
	c, owner, what := *was, s.hosts[index(was.Node)], ""
	switch r := &c.Replica; {
	case owner.cut:
		if owner.runs && m.mutant != NoFence || !m.failOver(&s, &c) {
			return
		}
		what = "gets the container"
	case owner.live.epoch == uint8(c.Epoch) && (s.committed || r.Promote):
		r.Promote, what = false, "is seen to have it"
	case s.whole(&c) && r.Former != "" && r.Node != "" && s.caughtUp(&c):
		r.Former, what = "", "has a new replica"
	default:
		return
	}
	s.record, s.committed, s.source = m.records.put(c), false, 0
	emit(s, what, index(c.Node))
}

func (s *state) caughtUp(c *cluster.Container) bool {
	is, was := s.hosts[index(c.Replica.Node)], s.hosts[index(c.Replica.Former)]
	return !is.cut && is.standby.epoch == uint8(c.Epoch) && is.standby.at >= was.standby.at
}

func (m model) failOver(s *state, c *cluster.Container) bool {
	var all []failover.Standby
	for _, name := range c.Replica.Nodes() {
		h := s.hosts[index(name)]
		all = append(all, failover.Standby{Node: name, Silent: h.cut, Busy: h.live.epoch+h.staged.epoch != 0, Held: h.standby.held(s.clock)})
	}
	p, err := failover.Choose(*c, all, 0)
	if source := s.hosts[s.source]; s.committed && !source.cut {
		p, err = failover.Back(*c, cluster.Migration{Source: names[s.source]}, source.live.held(s.clock).Age, 0), nil
	}
	if err != nil || p.Manual != "" && m.mutant != AnyAge {
		return false
	}
	failover.Promote(c, cluster.Node{Name: p.To}, p, time.Time{})
	switch m.mutant {
	case NothingKept:
		c.Kept, c.KeepBelow = nil, 0
	case OnlyOwnerKept:
		c.KeepBelow = 0
	case PassedNotKept:
		c.Kept = slices.DeleteFunc(c.Kept, func(k cluster.KeptCopy) bool { return k.Standby })
		fallthrough
	case OnlyNamedKept:
		c.Kept[len(c.Kept)-1].From = 0
	}
	return true
}
