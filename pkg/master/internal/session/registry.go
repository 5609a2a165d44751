package session

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// liveNode is one node's entry. last outlives the session: until the lease is over it is the best that we know.
type liveNode struct {
	last    *Report
	session *agentStream // nil: no stream
	unsent  string       // see [Report.Unsent]
}

// Snapshot returns the present snapshot, and a channel that is closed when there is a newer one.
func (l *Registry) Snapshot() (Snapshot, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.snapshotLocked(), l.changed
}

// Of is the part of the snapshot that is about one node.
func (l *Registry) Of(node string) Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := Snapshot{Since: l.since, Nodes: map[string]*Report{}}
	if n := l.nodes[node]; n != nil {
		s.Nodes[node] = n.last
	}
	return s
}

// Report is a node's latest; nil if it has sent none in this term.
func (l *Registry) Report(node string) *Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.nodes[node]; n != nil {
		return n.last
	}
	return nil
}

// Changed returns a channel that is closed at the next change.
func (l *Registry) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

func (l *Registry) snapshotLocked() Snapshot {
	if l.shown == nil {
		l.shown = make(map[string]*Report, len(l.nodes))
		for name, n := range l.nodes {
			l.shown[name] = n.last
		}
	}
	return Snapshot{Since: l.since, Nodes: l.shown}
}

// bump makes everybody look again.
func (l *Registry) bump() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bumpLocked()
}

func (l *Registry) bumpLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// put stores a report of session s, and tells whether s is still the node's session.
func (l *Registry) put(s *agentStream, r *Report) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.nodes[s.node]
	if n == nil || n.session != s {
		return false
	}
	news := n.last == nil || n.last.essence != r.essence || r.At.Sub(n.last.At) >= l.gap
	if r.Unsent, r.Back = n.unsent, r.At; s.reported && r.At.Sub(n.last.At) < l.gap {
		r.Back = n.last.Back
	}
	s.reported = true
	n.last, l.shown = r, nil
	if news {
		l.bumpLocked()
	}
	return true
}

// setUnsent records why a node gets no directive, or nil.
func (l *Registry) setUnsent(node string, why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.nodes[node]; n != nil {
		if n.unsent = ""; why != nil {
			n.unsent = why.Error()
		}
	}
}

// poke makes the named nodes' sessions look again.
func (l *Registry) poke(nodes map[string]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range nodes {
		if n := l.nodes[name]; n != nil && n.session != nil {
			n.session.poke()
		}
	}
}

// pokeAll makes every session look again.
func (l *Registry) pokeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.nodes {
		if n.session != nil {
			n.session.poke()
		}
	}
}

// near is the part of the snapshot that a node's directive depends on: its own report, and those of the nodes that own containers of which it
// holds a copy too. Only a node that lacks a template needs to know who has it.
func (l *Registry) near(st *store.State, node string) Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.nodes[node]
	if n == nil || n.last == nil || len(missingTemplates(st, node, n.last)) > 0 {
		return l.snapshotLocked()
	}
	s := Snapshot{Since: l.since, Nodes: map[string]*Report{node: n.last}}
	ctids := slices.Collect(maps.Keys(n.last.Inventory.Records))
	for _, c := range n.last.Copies {
		ctids = append(ctids, c.CTID)
	}
	for _, ctid := range ctids {
		if c, ok := st.Containers().Get(ctid); ok && c.Node != node {
			if owner := l.nodes[c.Node]; owner != nil {
				s.Nodes[c.Node] = owner.last
			}
		}
	}
	return s
}

// Forget drops what a node has reported: it is no part of the cluster any more.
func (l *Registry) Forget(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.nodes, node)
	l.shown = nil
	l.bumpLocked()
}

// Probe has a node report at once, if it can.
func (l *Registry) Probe(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.nodes[node]; n != nil && n.session != nil {
		wait.TrySend(n.session.look, struct{}{})
	}
}

// errReported: a node was to lose its containers, and is not silent any more.
var errReported = errors.New("has reported again")

// Fence keeps nodes without answers until unfence is called: none may get a lease while its containers are being given to others. nodes
// says when each was last heard by whoever decided that; it fails if one has reported since.
func (l *Registry) Fence(nodes map[string]time.Time) (unfence func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, heard := range nodes {
		if n := l.nodes[name]; n != nil && n.last != nil && n.last.At.After(heard) {
			return nil, fmt.Errorf("node %s %w", name, errReported)
		}
		if l.fenced[name] != nil {
			return nil, fmt.Errorf("node %s: what has become of its containers is not known yet", name)
		}
	}
	known := make(chan struct{})
	for name := range nodes {
		l.fenced[name] = known
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for name := range nodes {
			delete(l.fenced, name)
		}
		close(known)
	}, nil
}

// AwaitFence is Fence, but waits while another change holds one of the nodes.
func (l *Registry) AwaitFence(ctx context.Context, nodes map[string]time.Time) (unfence func(), err error) {
	for {
		if unfence, err = l.Fence(nodes); err == nil || errors.Is(err, errReported) {
			return unfence, err
		}
		for name := range nodes {
			if l.answerable(ctx, name) != nil {
				return nil, err
			}
		}
	}
}

// answerable returns when a node whose report is in may be answered, from records that are read after that.
func (l *Registry) answerable(ctx context.Context, node string) error {
	l.mu.Lock()
	ch := l.fenced[node]
	l.mu.Unlock()
	if ch == nil {
		return nil
	}
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Registry is what only the leader's memory knows: who has reported what, and when. It belongs to one term.
type Registry struct {
	since time.Time     // when the term began: nobody is silent before a full lease has gone by
	gap   time.Duration // a report after a pause as long as this is news, whatever it says

	mu      sync.Mutex
	nodes   map[string]*liveNode
	shown   map[string]*Report // what the last snapshot was given; nil: it is out of date
	changed chan struct{}      // closed and replaced when loops and sessions have to look again
	// fenced are the nodes whose containers are being given to others, each with what is closed when the records say so.
	fenced map[string]chan struct{}
}

func newRegistry(since time.Time, gap time.Duration) *Registry {
	return &Registry{since: since, gap: gap, nodes: map[string]*liveNode{}, changed: make(chan struct{}), fenced: map[string]chan struct{}{}}
}

// join makes s the node's session, unless an older one has the better right: a node's name belongs to one agent at a time.
func (l *Registry) join(s *agentStream, now time.Time, silent time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.nodes[s.node]
	if n == nil {
		n = &liveNode{}
		l.nodes[s.node], l.shown = n, nil
	}
	if old := n.session; old != nil {
		heard := old.since
		if n.last != nil && n.last.At.After(heard) {
			heard = n.last.At
		}
		if old.boot != s.boot && now.Sub(heard) < silent {
			return status.Errorf(codes.AlreadyExists, "node %s has a live session from another boot (%s); this one is %s: two hosts with one name? "+
				"Give one of them another --name; after a reboot this clears within seconds", s.node, old.boot, s.boot)
		}
		if old.boot == s.boot && s.starts < old.starts {
			return status.Errorf(codes.FailedPrecondition, "node %s: a newer agent (start %d) has taken over from this one (start %d)", s.node, old.starts, s.starts)
		}
		old.cancel(errReplaced)
	}
	n.session = s
	return nil
}

// leave takes s away. What it reported stays until the lease is over.
func (l *Registry) leave(s *agentStream) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.nodes[s.node]; n != nil && n.session == s {
		n.session = nil
		l.bumpLocked()
	}
}
