package identity

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/slots"
)

// Limits of a server against those who have not shown who they are.
const (
	handshakeTimeout  = 5 * time.Second  // of one
	anonymousLifetime = 30 * time.Second // of a connection without a certificate, which can do nothing but join
)

var anonymousLimits = slots.Limits{Total: 128, PerSource: 32}

var errNoSlot = errors.New("too many connections from this address that have shown no certificate")

// guard knows the open connections and who was thrown out.
type guard struct {
	handshakes, anonymous slots.Pool

	mu      sync.Mutex
	revoked map[string]uint64 // by KIND/NAME: the highest enrolment that is refused
	conns   map[*guarded]struct{}
}

// guarded is a connection of a known peer, or of one without a certificate.
type guarded struct {
	net.Conn
	guard   *guard
	peer    *Peer
	timer   *time.Timer
	dialled bool // by this end
	once    sync.Once
}

// Close implements net.Conn.
func (c *guarded) Close() error {
	c.once.Do(func() {
		if c.timer != nil {
			c.timer.Stop()
		}
		c.guard.mu.Lock()
		defer c.guard.mu.Unlock()
		delete(c.guard.conns, c)
	})
	return c.Conn.Close()
}

// keep takes a connection into the list, or says why it may not stay.
func (g *guard) keep(conn net.Conn, p *Peer, dialled bool) (net.Conn, error) {
	if p == nil {
		slot, ok := g.anonymous.Admit(conn, anonymousLimits)
		if !ok {
			return nil, errNoSlot
		}
		slot.SetIdle(false)
		conn = slot
	}
	c := &guarded{Conn: conn, guard: g, peer: p, dialled: dialled}
	g.mu.Lock()
	defer g.mu.Unlock()
	if p == nil {
		c.timer = time.AfterFunc(anonymousLifetime, func() { c.Close() })
	} else if err := g.refused(*p); err != nil {
		return nil, err
	}
	if g.conns == nil {
		g.conns = map[*guarded]struct{}{}
	}
	g.conns[c] = struct{}{}
	return c, nil
}

// refused tells why a peer may not connect; g.mu is held.
func (g *guard) refused(p Peer) error {
	if upto, ok := g.revoked[cluster.RevocationID(string(p.Kind), p.Name)]; ok && p.Enrolment() <= upto {
		return &RevokedError{p}
	}
	return nil
}

// RevokedError says that somebody was removed from the cluster.
type RevokedError struct{ Peer Peer }

func (e *RevokedError) Error() string {
	return fmt.Sprintf("%s was removed from the cluster; its certificate is revoked", e.Peer)
}

// Revoke replaces the list of those who were thrown out, and cuts every connection of them that is open.
func (i *Identity) Revoke(list []cluster.Revocation) {
	next := make(map[string]uint64, len(list))
	for _, r := range list {
		next[cluster.RevocationID(r.Kind, r.Name)] = r.Upto
	}
	g := &i.guard
	g.mu.Lock()
	if maps.Equal(next, g.revoked) {
		g.mu.Unlock()
		return
	}
	g.revoked = next
	var cut []*guarded
	for c := range g.conns {
		if c.peer != nil && g.refused(*c.peer) != nil {
			cut = append(cut, c)
		}
	}
	g.mu.Unlock()
	for _, c := range cut {
		c.Close()
	}
}

// Peers is how many connections from somebody with a certificate are open.
func (i *Identity) Peers() (n int) {
	i.guard.mu.Lock()
	defer i.guard.mu.Unlock()
	for c := range i.guard.conns {
		if c.peer != nil && !c.dialled {
			n++
		}
	}
	return n
}

// Revoked tells whether somebody was thrown out.
func (i *Identity) Revoked(p Peer) bool {
	i.guard.mu.Lock()
	defer i.guard.mu.Unlock()
	return i.guard.refused(p) != nil
}
