package api

import (
	"cmp"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// present answers how containers and nodes are now. What a silent node reported last is left out. It serves one request.
type present struct {
	s       *Server
	st      *store.State
	seen    session.Snapshot
	nodes   map[string]cluster.NodeState // those that were looked up
	holders func() holders
}

func (s *Server) present(st *store.State, seen session.Snapshot) present {
	return present{s, st, seen, map[string]cluster.NodeState{}, sync.OnceValue(func() holders { return holdersOf(st, seen) })}
}

func (p present) nodeState(name string) cluster.NodeState {
	state, ok := p.nodes[name]
	if !ok {
		n, _ := p.st.Nodes().Get(name)
		state = cmp.Or(n.State, cluster.NodeOffline)
		p.nodes[name] = state
	}
	return state
}

func (p present) status(c *cluster.Container) cluster.ContainerState {
	return c.Status(p.nodeState(c.Node))
}

func (p present) container(c cluster.Container) (*vzpb.ContainerResponse, error) {
	node := p.nodeState(c.Node)
	out, err := containerResponse(c)
	if err != nil || c.Node == "" {
		return out, err
	}
	if u := p.seen.UsageOf(c); u != nil && node.Reporting() {
		shown := *u
		if g := u.Network; g != nil && len(g.Leases) > 0 {
			shown.Network = p.holders().sift(c.CTID, *g)
		}
		if out.UsageJson, err = record.Encode(shown); err != nil {
			return nil, err
		}
	}
	out.NodeState, out.Status, out.Frozen = string(node), string(c.Status(node)), migration.Frozen(p.st, c, p.seen)
	if r := p.replica(c); r != nil {
		if out.ReplicaStatusJson, err = record.Encode(r); err != nil {
			return nil, err
		}
	}
	if t := p.s.term.Load(); t != nil && node.Reporting() {
		if l, ok := t.Meter.Container(c.CTID); ok {
			out.LoadJson, err = record.Encode(l)
		}
	}
	return out, err
}

// replica is nil if there is nothing to say, or this master does not lead and so has no reports.
func (p present) replica(c cluster.Container) *cluster.ReplicaStatus {
	if p.seen.Since.IsZero() {
		return nil
	}
	return p.seen.ReplicaStatus(p.st, c, time.Now(), p.s.cfg.Leases)
}

// counters are nil if the container's node reports none.
func (p present) counters(c cluster.Container) *cluster.Counters {
	if !p.nodeState(c.Node).Reporting() {
		return nil
	}
	return p.seen.Nodes[c.Node].CountersOf(c.CTID)
}

// hostLoad is nil if it is not known.
func (p present) hostLoad(node string) *cluster.Load {
	if t := p.s.term.Load(); t != nil && p.nodeState(node).Reporting() {
		if l, ok := t.Meter.Host(node); ok {
			return &l
		}
	}
	return nil
}

// live is nil if the node has not reported to this leader.
func (p present) live(node string, now time.Time) *cluster.NodeLive {
	l := p.seen.LiveOf(node, now, p.s.cfg.Leases.Lease)
	switch {
	case l == nil:
	case p.nodeState(node).Reporting():
		l.Load = p.hostLoad(node)
	default:
		*l = l.Silenced()
	}
	return l
}
