package verify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// disagreements are nodes of which gossip and lease say different things. The lease is right.
func disagreements(s *Snapshot, f found) {
	if s.Since.IsZero() || s.Now.Sub(s.Since) < settled {
		return
	}
	for _, n := range s.Nodes {
		if n.Gossip == nil || s.Now.Sub(n.Changed) < settled || s.Now.Sub(n.Gossip.Since) < settled {
			continue
		}
		why := cluster.Disagreement(n.State, n.Gossip.State)
		if why == "" {
			continue
		}
		do := "let the gossip port (7711 on nodes, 7702 on masters, UDP and TCP) through between all hosts; nothing else depends on it"
		if n.State == cluster.NodeOffline {
			do = "see the agent's log on that host: it can't reach the leader's API, or is refused"
		}
		f(cluster.Finding{Code: "gossip-lease", Object: "node " + n.Name, Text: why, Do: do, Cause: s.outage(n.Name)})
	}
}

// strangers take part in the gossip, and no record knows them: whoever has the key can.
func strangers(s *Snapshot, f found) {
	for _, g := range s.Gossip {
		known := false
		switch g.Kind {
		case string(identity.Node):
			_, known = s.node(g.Name)
		case string(identity.Master):
			known = slices.ContainsFunc(s.Masters, func(m cluster.MasterInfo) bool { return m.ID == g.Name })
		}
		if !known && g.State == cluster.GossipAlive && s.Now.Sub(g.Since) >= settled {
			f(cluster.Finding{Code: "gossip-stranger", Object: g.Kind + " " + g.Name, Text: fmt.Sprintf("it takes part in the gossip from %s, and is no member of the cluster", g.Address),
				Do: "if it was removed, stop its service; then 'vzctl-cluster gossip key rotate' locks out hosts that still have the key"})
		}
	}
}

// keysOfRemoved: who was taken out still knows the keys of that time.
func keysOfRemoved(s *Snapshot, f found) {
	if s.Keys == nil || len(s.Keys.Keys) == 0 {
		return
	}
	oldest := slices.MinFunc(s.Keys.Keys, func(a, b cluster.GossipKeyInfo) int { return a.Created.Compare(b.Created) }).Created
	var know []string
	for _, r := range s.Removed {
		if r.When.After(oldest) {
			know = append(know, r.Kind+" "+r.Name)
		}
	}
	do := "'vzctl-cluster gossip key rotate'"
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return !n.State.Reporting() }); i >= 0 {
		do = "bring node " + s.Nodes[i].Name + " back or remove it, and then rotate the gossip key: a rotation waits for every node"
	}
	if len(know) > 0 {
		f(cluster.Finding{Code: "gossip-key-known", Object: "cluster", Text: "members that were removed still know a gossip key: " + list(know), Do: do})
	}
}

// unfinishedRotation is safe for ever, and easily forgotten.
func unfinishedRotation(s *Snapshot, f found) {
	if s.Keys == nil {
		return
	}
	if len(s.Keys.Keys) > 1 {
		f(cluster.Finding{Code: "gossip-rotation", Severity: cluster.Note, Object: "cluster", Text: "the gossip has two keys: a rotation was begun and not finished", Do: "'vzctl-cluster gossip key rotate' finishes it"})
	}
	if late := s.Keys.Unconfirmed(); len(late) > 0 && !s.Since.IsZero() && s.Now.Sub(s.Since) > 10*time.Second {
		f(cluster.Finding{Code: "gossip-unconfirmed", Severity: cluster.Note, Object: "cluster", Text: "not confirmed the present gossip keys: " + strings.Join(late, ", "), Passing: true,
			Do: "nothing, if they are just starting; the keys can't be changed further before they have"})
	}
}
