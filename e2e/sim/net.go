package sim

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"

	"github.com/vzcluster/vzcluster/pkg/rpc"
)

// link is one direction between two hosts.
type link struct{ from, to string }

// network joins the hosts. What is sent arrives after a time that depends on the seed, the direction and the moment alone, not on how many
// writes it was made of: the scheduler of Go, which nobody can seed, has no say in it, and hardly two things happen at one instant.
type network struct {
	seed  uint64
	delay time.Duration // the shortest; the longest is ten times as long

	mu         sync.Mutex
	listeners  map[string]*listener // by address
	cut        map[link]bool
	slow       map[link]time.Duration // added to each delay
	twice      map[link]bool          // see twice.go
	unchecked  atomic.Bool            // no agent answers a check
	checkDelay atomic.Int64           // of those that name a container
	conns      map[*conn]bool         // both ends of each
}

// debug, if not nil, is told everything that may tell two runs apart.
var debug func(format string, args ...any)

func newNetwork(seed uint64) *network {
	return &network{seed: seed, delay: 100 * time.Microsecond, listeners: map[string]*listener{}, cut: map[link]bool{}, slow: map[link]time.Duration{}, twice: map[link]bool{}, conns: map[*conn]bool{}}
}

// mix is a hash of numbers: splitmix64 over each.
func mix(seed uint64, more ...uint64) uint64 {
	for _, v := range more {
		seed += v + 0x9e3779b97f4a7c15
		seed = (seed ^ seed>>30) * 0xbf58476d1ce4e5b9
		seed = (seed ^ seed>>27) * 0x94d049bb133111eb
		seed ^= seed >> 31
	}
	return seed
}

func hashString(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return h
}

// luck is a number that follows from the seed, from what it is about, and from the moment. Seed 0 is that of scenarios: there the moment does not
// count, so that a message more or less somewhere else changes nothing.
func luck(seed uint64, about ...string) uint64 {
	n := seed
	if seed != 0 {
		n = mix(seed, uint64(time.Now().UnixNano()))
	}
	for _, a := range about {
		n = mix(n, hashString(a))
	}
	return n
}

// latency is how long what is sent now takes. Called with mu held.
func (n *network) latency(l link) time.Duration {
	return n.delay + time.Duration(luck(n.seed, l.from, l.to)%uint64(9*n.delay)) + n.slow[l]
}

// setCut cuts or heals one direction. What was on its way, and what is sent meanwhile, arrives after the cut, if the connection is still wanted
// then.
func (n *network) setCut(l link, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut[l] == cut {
		return
	}
	if cut {
		n.cut[l] = true
	} else {
		delete(n.cut, l)
	}
	for c := range n.conns {
		if (link{c.peer.proc.host, c.proc.host}) != l {
			continue
		}
		if cut {
			c.hold()
		} else {
			c.resend(n.latency(l))
		}
	}
}

// setSlow adds d to each way between a host and others.
func (n *network) setSlow(a string, others []string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range others {
		n.slow[link{a, b}], n.slow[link{b, a}] = d, d
	}
}

// listener accepts the connections to one address.
type listener struct {
	net   *network
	proc  *process
	addr  string
	ready chan *conn
	once  sync.Once
	done  chan struct{}
}

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

// listen makes the process reachable at addr.
func (n *network) listen(p *process, addr string) *listener {
	l := &listener{net: n, proc: p, addr: addr, ready: make(chan *conn, 64), done: make(chan struct{})}
	n.mu.Lock()
	n.listeners[addr] = l
	n.mu.Unlock()
	return l
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.ready:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.done) })
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if l.net.listeners[l.addr] == l {
		delete(l.net.listeners, l.addr)
	}
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return address(l.addr) }

// dialer is rpc.Dial for a process.
func (n *network) dialer(p *process) func(string, credentials.TransportCredentials, ...grpc.DialOption) (*grpc.ClientConn, error) {
	return func(addr string, creds credentials.TransportCredentials, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
		host, _, _ := net.SplitHostPort(addr)
		return rpc.Dial(addr, creds, append(append(opts, n.repeated(link{p.host, host})...),
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return n.connect(ctx, p, addr) }),
			// As in rpc.Dial, without chance.
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, MaxDelay: 2 * time.Second}, MinConnectTimeout: 5 * time.Second}),
		)...)
	}
}

// connect is a handshake over there and back.
func (n *network) connect(ctx context.Context, p *process, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	there, back := link{p.host, host}, link{host, p.host}
	if err := n.travel(ctx, there); err != nil {
		return nil, err
	}
	n.mu.Lock()
	l := n.listeners[addr]
	n.mu.Unlock()
	if err := n.travel(ctx, back); err != nil {
		return nil, err
	}
	if l == nil || l.proc.isDead() || p.isDead() {
		return nil, fmt.Errorf("dial %s: connection refused", addr)
	}
	mine, its := newPair(n, p, l.proc, addr)
	select {
	case l.ready <- its:
		return mine, nil
	case <-l.done:
		return nil, fmt.Errorf("dial %s: connection refused", addr)
	}
}

// travel waits for as long as a packet is on its way, which is for ever while the direction is cut.
func (n *network) travel(ctx context.Context, l link) error {
	for {
		n.mu.Lock()
		d, cut := n.latency(l), n.cut[l]
		n.mu.Unlock()
		if cut {
			d = 500 * time.Millisecond // sent again
		}
		t := time.NewTimer(d)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return ctx.Err()
		}
		if !cut {
			return nil
		}
	}
}

// ended tells the others that a process is no more: its host's kernel answers for it. silent: that is gone, too, and nobody hears anything.
func (n *network) ended(p *process, silent bool) {
	for _, c := range n.of(p) {
		if !silent {
			c.send(segment{end: syscall.ECONNRESET})
		}
		c.abort()
	}
}

// resumed delivers what a paused process could neither send nor read.
func (n *network) resumed(p *process) {
	for _, c := range n.of(p) {
		n.mu.Lock()
		l := link{p.host, c.peer.proc.host}
		d, cut := n.latency(l), n.cut[l]
		n.mu.Unlock()
		if !cut {
			c.peer.resend(d)
		}
		c.wake()
	}
}

// of lists a process's ends of its connections.
func (n *network) of(p *process) []*conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []*conn
	for c := range n.conns {
		if c.proc == p {
			out = append(out, c)
		}
	}
	return out
}

func (n *network) isCut(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut[link{from, to}]
}
