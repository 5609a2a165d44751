// Package slots limits the connections that a server holds for strangers, so that nobody can use them all up.
//
// A limit for each source is not enough, since a guest can have many addresses. So when all slots are taken, a new connection closes
// one of a source that has more.
package slots

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
)

// Limits are those of one [Pool]. A source is an IP address; connections without one have only the total.
type Limits struct{ Total, PerSource int }

// Strangers are the limits of connections that have yet to show who they are.
var Strangers = Limits{Total: 1024, PerSource: 128}

// Pool counts connections. The zero value is ready for use.
type Pool struct {
	mu       sync.Mutex
	conns    []*Conn // oldest first
	bySource map[netip.Addr]int
}

// Conn is a connection that has a slot until it is closed or released.
type Conn struct {
	net.Conn
	pool   *Pool
	source netip.Addr
	busy   atomic.Bool
	gone   atomic.Bool
}

// Admit gives a connection a slot, and may close another for it. If it returns false, it has closed this one.
func (p *Pool) Admit(raw net.Conn, limits Limits) (*Conn, bool) {
	c := &Conn{Conn: raw, pool: p}
	if from, ok := raw.RemoteAddr().(*net.TCPAddr); ok {
		c.source = from.AddrPort().Addr().Unmap()
	}
	loser := p.enter(c, limits)
	if loser != nil {
		_ = loser.Close()
	}
	return c, loser != c
}

// enter returns the connection that is left without a slot, if any.
func (p *Pool) enter(c *Conn, limits Limits) (loser *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	capped := c.source.IsValid() && p.bySource[c.source] >= limits.PerSource
	if capped || len(p.conns) >= limits.Total {
		if loser = p.weakest(c.source, capped); loser == nil {
			c.gone.Store(true)
			return c
		}
		p.remove(loser)
	}
	if p.bySource == nil {
		p.bySource = map[netip.Addr]int{}
	}
	p.conns = append(p.conns, c)
	p.bySource[c.source]++
	return loser
}

// weakest chooses who makes room for a source: one of its own idle connections or, unless ownOnly, one of a source that has more. Idle
// ones go first, then those of the source with the most, then the oldest.
func (p *Pool) weakest(source netip.Addr, ownOnly bool) (loser *Conn) {
	worst := 0
	for _, c := range p.conns {
		idle, rank := !c.busy.Load(), p.bySource[c.source]
		if eligible := c.source == source && idle || !ownOnly && rank > p.bySource[source]; !eligible {
			continue
		}
		if idle {
			rank += len(p.conns)
		}
		if rank > worst {
			loser, worst = c, rank
		}
	}
	return loser
}

// remove needs mu.
func (p *Pool) remove(c *Conn) {
	if c.gone.Swap(true) {
		return
	}
	i := slices.Index(p.conns, c)
	p.conns = slices.Delete(p.conns, i, i+1)
	if p.bySource[c.source]--; p.bySource[c.source] == 0 {
		delete(p.bySource, c.source)
	}
}

// SetIdle says that nothing is lost if the connection is closed now. A connection is idle until it has received something.
func (c *Conn) SetIdle(idle bool) { c.busy.Store(!idle) }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.busy.Load() {
		c.busy.Store(true)
	}
	return n, err
}

// Release gives the slot back, and leaves the connection open.
func (c *Conn) Release() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	c.pool.remove(c)
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.Release()
	return c.Conn.Close()
}

type listener struct {
	net.Listener
	limits Limits
	pool   Pool
}

// Listen returns a listener whose connections are each a [*Conn] of one pool.
func Listen(lis net.Listener, limits Limits) net.Listener {
	return &listener{Listener: lis, limits: limits}
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c, ok := l.pool.Admit(raw, l.limits); ok {
			return c, nil
		}
	}
}
