package recovery

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func orderFor(c *cluster.Container, i uint8) order {
	if c.Node != names[i] || c.Adopt {
		return order{}
	}
	return order{uint8(c.Epoch), uint8(c.SpecGen), c.Want == cluster.WantRunning && !c.Missing, c.Spec.HA}
}

func (h *host) held() cluster.HeldReplica {
	f := h.mounted().standby
	out := cluster.HeldReplica{CopyName: cluster.CopyName{Epoch: cluster.Epoch(f.epoch)}, Complete: f.epoch != 0, Age: 2 * time.Second}
	if h.noTime {
		out.Age = -1
	} else if f.written {
		out.Age = time.Second
	}
	return out
}

func (s *state) gate(c *cluster.Container, i uint8) *takeover.Gate {
	owner := &s.hosts[index(c.Node)]
	return &takeover.Gate{Node: names[i], Record: *c, OwnerOnline: !owner.cut, OwnerHas: owner.mounted().live.epoch == uint8(c.Epoch), Fresh: true,
		Replicated: c.Replica.Node != "" && s.hosts[index(c.Replica.Node)].held().Of(*c)}
}

func (m model) agent(s state, c *cluster.Container, i uint8, emit emitter) {
	h := s.hosts[i]
	if t := s; h.heard.run && !h.runs && !h.source && h.mounted().live.epoch == h.heard.epoch && (!h.cut || !h.heard.guard) {
		if slices.ContainsFunc(s.hosts[:], func(o host) bool { return o.runs }) {
			t.broken = 1
		}
		t.hosts[i].runs = true
		emit(t, "starts it", i)
	}
	next := orderFor(c, i)
	if next.epoch == 0 && h.runs { // it stays under guard
		next.guard = h.heard.guard
	}
	switch t := s; {
	case h.cut:
	case h.heard != next:
		t.hosts[i].heard, t.hosts[i].runs = next, h.runs && (next.run || next.epoch == 0)
		emit(t, "hears the record", i)
	case !h.late && !c.Adopt:
		if what := m.ownCopy(&t, c, i); what != "" {
			emit(t, what, i)
		} else if what := standbyCopy(&t, c, i); what != "" {
			emit(t, what, i)
		}
	}
}

// ownCopy does the one thing that is next for the copy that a host has as a container.
func (m model) ownCopy(s *state, c *cluster.Container, i uint8) (what string) {
	h, g, own := &s.hosts[i], s.gate(c, i), c.Node == names[i]
	e := cluster.Epoch(h.live.epoch)
	if e == 0 {
		return arrive(s, c, i)
	}
	fate := g.Container(cluster.CopyInfo{Epoch: e, State: cluster.CopyStopped})
	if aborted := own && !c.Replica.Promote && !c.Keeps(c.Node, e); h.source && !aborted {
		if fate = g.Source(cluster.Migration{Epoch: e, Closed: true}); m.mutant == SourceTrusted {
			fate = cmp.Or(fate, takeover.Remove)
		}
	}
	switch {
	case c.Migration != "":
		return ""
	case fate == takeover.SetAside && h.source && !c.Keeps(names[i], e):
		h.standby, h.live, what = h.live, files{}, "makes its copy a replica"
	case fate == takeover.SetAside:
		h.keep(&h.live)
		what = "sets its copy aside"
	case fate == takeover.Remove:
		s.remove(&h.live)
		what = "removes its copy"
	case own && !c.Missing && e < c.Epoch:
		h.live.epoch, h.source = uint8(c.Epoch), false
		return "takes the epoch over"
	default:
		return ""
	}
	h.source, h.runs = false, false
	return what
}

// arrive makes the container on a host that has none.
func arrive(s *state, c *cluster.Container, i uint8) (what string) {
	h := &s.hosts[i]
	kept := slices.IndexFunc(h.kept[:], func(f files) bool { return f.epoch != 0 && cluster.Epoch(f.epoch) == c.Replica.Kept.Epoch })
	switch {
	case c.Node != names[i]:
		return ""
	case s.committed && s.staged.epoch != 0:
		h.live, s.staged, what = s.staged, files{}, "releases"
		s.remove(&h.standby)
	case c.Replica.Promote && kept >= 0:
		h.live, h.kept[kept], what = h.kept[kept], files{}, "takes its kept copy"
		h.keep(&h.standby)
	case c.Replica.Promote && c.Replica.Kept.CTID == "" && h.standby.epoch != 0:
		h.live, h.standby, what = h.standby, files{}, "promotes its replica"
	default:
		return ""
	}
	if h.live.epoch = uint8(c.Epoch); c.Replica.Promote {
		h.live.since = h.live.epoch
	}
	return what
}

func standbyCopy(s *state, c *cluster.Container, i uint8) (what string) {
	h, g := &s.hosts[i], s.gate(c, i)
	switch now := s.hosts[index(c.Node)].live; {
	case h.standby.epoch != 0 && g.Replica(h.held()) == takeover.Remove:
		s.remove(&h.standby)
		return "drops its replica"
	case c.Replica.Node == names[i] && g.Whole() && c.Migration == "" && h.live.epoch == 0 && h.standby != now && !c.KeepsReplica(names[i], h.held()):
		s.remove(&h.standby)
		h.standby, h.noTime = now, false
		return "takes a round"
	}
	return ""
}
