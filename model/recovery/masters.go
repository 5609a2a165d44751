package recovery

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
)

// lacks tells whether the owner reports that it knows of the present epoch, and cannot have the container.
func (s *state) lacks(c *cluster.Container) bool {
	h := &s.hosts[index(c.Node)]
	return !h.cut && h.heard.epoch == uint8(c.Epoch) && h.mounted().live.epoch == 0 && (!s.committed || s.staged.epoch == 0)
}

func (s *state) endMigration(c *cluster.Container) {
	s.frozen, s.committed, s.target, s.staged, c.Migration = false, false, 0, files{}, ""
}

func (m model) masters(s state, was *cluster.Container, emit emitter) {
	c, owner, what := *was, &s.hosts[index(was.Node)], ""
	has := owner.mounted().live.epoch
	if c.ConfirmGuard(!owner.cut && has != 0 && owner.heard.guard, uint64(owner.heard.specGen)); c.HAPending != was.HAPending {
		m.store(s, c, "is seen to guard it", emit)
		return
	}
	switch {
	case c.Adopt:
		if what = "is found"; !m.adopt(&s, &c) {
			return
		}
	case s.frozen && (owner.cut || s.hosts[s.target].cut || s.staged.epoch == 0):
		s.endMigration(&c)
		c.Epoch, what = c.Epoch+1, "its migration is aborted"
	case s.frozen:
		c.Node, c.Epoch = names[s.target], c.Epoch+1
		c.Replica = c.ReplicaAfter(cluster.Migration{Source: was.Node, Target: c.Node, Epoch: was.Epoch, Standby: c.Spec.Replica != ""})
		s.frozen, s.committed, what = false, true, "a migration to it is committed"
	case !owner.cut && (s.committed && has != 0 || c.Replica.Promote && has == uint8(c.Epoch)):
		s.endMigration(&c)
		c.Replica.Promote, c.Replica.Kept, what = false, cluster.CopyName{}, "is seen to have it"
	case c.Missing && !owner.cut && has != 0 && !c.Keeps(c.Node, cluster.Epoch(has)):
		c.Missing, what = false, "is seen to have it again"
	case !c.Missing && !c.Replica.Promote && s.lacks(&c):
		if c.Missing, what = true, "is seen to lack it"; m.mutant != LackBelieved {
			c.Epoch++
		}
	default:
		if what = "gets the container"; !m.failOver(&s, &c) {
			return
		}
	}
	m.store(s, c, what, emit)
}

// heldDown tells whether a host with a lease has confirmed that it does not start the container.
func (m model) heldDown(s *state, c *cluster.Container) bool {
	h := &s.hosts[index(c.Node)]
	return m.mutant != OnlyOffline && s.lacks(c) && (c.Missing || c.Replica.Promote && h.disk == disk{})
}

// failOver is that of high availability. The takeover time has passed when the guard, if there is one, has done its part.
func (m model) failOver(s *state, c *cluster.Container) bool {
	if h := s.hosts[index(c.Node)]; s.committed || (!h.cut || h.runs && h.heard.guard) && !m.heldDown(s, c) {
		return false
	}
	var all []failover.Standby
	for _, name := range c.Replica.Nodes() {
		h := &s.hosts[index(name)]
		all = append(all, failover.Standby{Node: name, Silent: h.cut, Busy: h.mounted().live.epoch != 0, Held: h.held()})
	}
	doomed, _, _ := failover.Doomed(*c, cluster.Node{State: cluster.NodeOffline}, nil, time.Time{}, time.Time{}, 0)
	p, err := failover.Choose(*c, all, 0)
	if !doomed || err != nil || p.Manual != "" {
		return false
	}
	failover.Promote(c, cluster.Node{Name: p.To}, p, time.Time{})
	return true
}

// adopt ends the search of restored masters. The operator has said that a dead host is off.
func (m model) adopt(s *state, c *cluster.Container) bool {
	found, newest := slices.IndexFunc(s.hosts[:], func(h host) bool { return h.runs && !h.cut }), uint8(0)
	for i := range s.hosts {
		h := &s.hosts[i]
		if found < 0 && h.cut && (!h.gone || m.mutant == AwaitsAll) || !h.cut && h.heard.epoch != 0 {
			return false
		}
		newest = max(newest, h.live.epoch, h.mounted().standby.epoch) // the record of a late root is known
	}
	if found < 0 {
		found = slices.IndexFunc(s.hosts[:], func(h host) bool { return h.live.epoch == newest && newest != 0 })
	}
	for i := range s.hosts {
		if f := s.hosts[i].mounted().standby; found < 0 && f.epoch == newest || i == found {
			if i == found {
				f = s.hosts[i].live
			}
			c.Adopted = cluster.Lineage{From: cluster.Epoch(f.since), To: cluster.Epoch(f.epoch), At: c.Epoch}
		}
	}
	c.Adopt, c.KeepBelow, c.Missing = false, c.Epoch, found < 0 || s.hosts[found].late
	if found >= 0 {
		c.Node, c.Replica.Since, c.HAPending = names[found], c.Epoch, c.Spec.HA
		c.Replica.Forget(c.Node)
	} else if e := s.hosts[index(c.Node)].live.epoch; e != 0 {
		c.Kept = []cluster.KeptCopy{{Node: c.Node, Epoch: cluster.Epoch(e)}}
	}
	return true
}
