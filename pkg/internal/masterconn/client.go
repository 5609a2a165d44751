package masterconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// How a client tries.
const (
	connectTime  = 3 * time.Second        // for one master's connection to stand
	answerTime   = 20 * time.Second       // for one master's answer to one call
	firstPause   = 100 * time.Millisecond // after all masters were tried once; doubles
	longestPause = 2 * time.Second
	unknownTries = 5 // answers UNKNOWN, until it is believed that asking again won't help
)

// Dialer makes a connection that connects by itself: rpc.Dial.
type Dialer func(addr string) (*grpc.ClientConn, error)

// Client talks to whichever master answers. It is safe for concurrent use.
type Client struct {
	// Locate asks the node at an address where the masters are; nil: nobody is asked.
	Locate func(ctx context.Context, addr string) ([]string, error)

	dial Dialer

	mu      sync.Mutex
	addrs   []string
	current int // the master that answered last
	conns   map[string]*grpc.ClientConn
}

// NewClient makes a client of the masters at addrs, of which some may be nodes' if Locate is set. Nothing is connected yet.
func NewClient(addrs []string, dial Dialer) *Client {
	return &Client{addrs: addrs, dial: dial, conns: map[string]*grpc.ClientConn{}}
}

// Close closes all connections.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close() // nothing is in flight any more
	}
}

// master returns the address to try next, and how many there are.
func (c *Client) master() (addr string, of int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addrs[c.current], len(c.addrs)
}

// skip turns to the master after addr, unless another call has done so.
func (c *Client) skip(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.addrs[c.current] == addr {
		c.current = (c.current + 1) % len(c.addrs)
	}
}

// Call is one attempt of a call: it uses the stub and passes opts on.
type Call func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) error

// Read runs a call that changes nothing, until a master answers it or window is over.
func (c *Client) Read(ctx context.Context, window time.Duration, call Call) error {
	return c.run(ctx, window, answerTime, "", call)
}

// Mutate runs a call that carries the operation key op, until a master answers it or window is over. Because of the key it may be sent
// any number of times. Errors carry the key.
func (c *Client) Mutate(ctx context.Context, window time.Duration, op string, call Call) error {
	return c.run(ctx, window, answerTime, op, call)
}

// Upload is Mutate for a call that may take as long as it needs once it is under way.
func (c *Client) Upload(ctx context.Context, window time.Duration, op string, call Call) error {
	return c.run(ctx, window, 0, op, call)
}

// run is the retry loop. It keeps apart what never left this machine, what was refused, and what may have been done.
func (c *Client) run(ctx context.Context, window, each time.Duration, op string, call Call) error {
	t := tries{ctx: ctx, end: time.Now().Add(window), op: op}
	for {
		var addr string
		addr, t.n = c.master()
		conn, err := c.ready(ctx, addr, min(connectTime, time.Until(t.end)))
		if err == nil {
			var answered bool
			answered, err = attempt(ctx, conn, each, call)
			if err == nil {
				return nil
			}
			if final := t.refused(addr, answered, err); final != nil {
				return final
			}
		} else {
			c.missed(&t, addr, err)
		}
		c.skip(addr)
		if final := t.pause(); final != nil {
			return final
		}
	}
}

// missed notes why no master was reached at addr. If a node is there, it knows where they are.
func (c *Client) missed(t *tries, addr string, err error) {
	before := t.last
	t.failed(addr, err)
	if c.Locate == nil || !identity.NoMaster(err) {
		return
	}
	told, err := c.Locate(t.ctx, addr)
	if err != nil {
		return // the address is as good as one where nobody is
	}
	t.last = cmp.Or(before, addr+": a node, not a master")
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range told {
		if !slices.Contains(c.addrs, a) {
			c.addrs = append(c.addrs, a)
			t.trust = 0
		}
	}
	t.n = len(c.addrs)
}

// attempt makes one call and tells whether the master answered it: a broken connection gives UNAVAILABLE, too.
func attempt(ctx context.Context, conn *grpc.ClientConn, limit time.Duration, call Call) (answered bool, err error) {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	var header, trailer metadata.MD
	err = call(ctx, stubOf(conn), grpc.Header(&header), grpc.Trailer(&trailer))
	return len(header)+len(trailer) > 0, err
}

// announcing marks every call and stream as one of this release.
type announcing struct{ conn *grpc.ClientConn }

func stubOf(conn *grpc.ClientConn) vzpb.ClusterClient { return vzpb.NewClusterClient(announcing{conn}) }

func (a announcing) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return a.conn.Invoke(release.Announce(ctx), method, req, resp, opts...)
}

func (a announcing) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return a.conn.NewStream(release.Announce(ctx), desc, method, opts...)
}

// tries is what a retry loop knows of the attempts so far.
type tries struct {
	ctx     context.Context
	end     time.Time
	n       int // masters
	op      string
	round   int
	sent    bool   // something may have been done
	unknown int    // answers UNKNOWN
	last    string // what the last attempt ended with
	said    string // what a master answered last: tells more than another one's silence
	trust   int    // attempts in a row in which a certificate was not accepted
}

// failed notes why a master could not be reached.
func (t *tries) failed(addr string, err error) {
	t.last = fmt.Sprintf("%s: %v", addr, err)
	if errors.Is(err, errTrust) {
		t.trust++
	} else {
		t.trust = 0
	}
}

// refused judges the error of an attempt that was sent: nil means try again.
func (t *tries) refused(addr string, answered bool, err error) error {
	var own *clienterr.Error
	if errors.As(err, &own) {
		return own // the trouble is on this side
	}
	t.last = fmt.Sprintf("%s: %s", addr, status.Convert(err).Message())
	if answered {
		t.said, t.trust = t.last, 0
	}
	switch code := status.Code(err); {
	case t.ctx.Err() != nil:
		t.sent = true
		return t.over()
	case code == codes.Unavailable && answered:
		return nil // said so by a master: it has no leader to ask
	case code == codes.Unavailable && distrust(err) != "":
		t.failed(addr, fmt.Errorf("%w: %s", errTrust, distrust(err))) // a master looks at the certificate before anything else
		return nil
	case code == codes.Unavailable, code == codes.DeadlineExceeded, code == codes.Canceled:
		t.sent = true
		return nil
	case code == codes.Unknown:
		t.sent = true
		if t.unknown++; t.unknown >= unknownTries {
			return t.over()
		}
		return nil
	}
	e := clienterr.FromStatus(err)
	e.Op = t.op
	return e
}

// pause waits before the next attempt: not at all until every master was tried, then longer and longer. It returns the error to end
// with when there is no time left.
func (t *tries) pause() error {
	t.round++
	if t.trust >= t.n && !t.sent {
		return clienterr.Errorf(clienterr.Denied, "a certificate was not accepted (last: %s); is this the context of this cluster? See 'context show'; an admin can issue a new one ('user renew')", t.last)
	}
	var d time.Duration
	if t.round%t.n == 0 {
		d = min(firstPause<<min(t.round/t.n-1, 10), longestPause)
		d = d/2 + rand.N(d/2+1) // many clients must not come at the same moment
	}
	if t.ctx.Err() != nil || time.Until(t.end) <= d || wait.Sleep(t.ctx, d) != nil {
		return t.over()
	}
	return nil
}

// over says how it stands when the time is over or the operator has had enough.
func (t *tries) over() error {
	mutation := t.op != ""
	if t.said != "" {
		t.last = t.said
	}
	switch {
	case mutation && t.sent:
		return clienterr.Unknown(t.op, "no reply to the request ("+t.last+")")
	case t.ctx.Err() != nil && t.last == "":
		return clienterr.Errorf(clienterr.Interrupted, "interrupted; no request was sent to the cluster")
	case t.ctx.Err() != nil:
		return clienterr.Errorf(clienterr.Interrupted, "interrupted; nothing was changed (%s)", t.last)
	}
	what := ""
	if mutation {
		what = "; nothing was changed"
	}
	e := clienterr.Errorf(clienterr.Unreachable, "none of %d masters can do it now (last: %s)%s", t.n, t.last, what)
	e.Op = t.op
	return e
}

// ready returns a connection to addr that stands. What fails here was never sent.
func (c *Client) ready(ctx context.Context, addr string, limit time.Duration) (*grpc.ClientConn, error) {
	conn, err := c.conn(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn.Connect()
	for {
		s := conn.GetState()
		switch s {
		case connectivity.Ready:
			return conn, nil
		case connectivity.Idle:
			conn.Connect()
		case connectivity.TransientFailure, connectivity.Shutdown:
			why := whyNot(ctx, conn)
			// A new connection next time: this one would wait for its back-off, and the pauses are ours.
			c.drop(addr, conn)
			return nil, why
		}
		if !conn.WaitForStateChange(ctx, s) {
			return nil, errors.New("does not answer")
		}
	}
}

func (c *Client) conn(addr string) (conn *grpc.ClientConn, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn = c.conns[addr]; conn == nil {
		if conn, err = c.dial(addr); err == nil {
			c.conns[addr] = conn
		}
	}
	return conn, err
}

func (c *Client) drop(addr string, conn *grpc.ClientConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conns[addr] == conn {
		delete(c.conns, addr)
	}
	_ = conn.Close() // another call may have closed it
}

// errTrust: one side did not accept the other's certificate.
var errTrust = errors.New("certificate not accepted")

// whyNot finds out why a connection failed. gRPC tells it only to a call; this one fails without being sent.
func whyNot(ctx context.Context, conn *grpc.ClientConn) error {
	err := conn.Invoke(ctx, vzpb.Cluster_Status_FullMethodName, &vzpb.StatusRequest{}, &vzpb.StatusResponse{})
	if why := distrust(err); why != "" {
		return fmt.Errorf("%w: %s", errTrust, why)
	}
	switch text := status.Convert(err).Message(); {
	case strings.Contains(text, "connection refused"):
		return errors.New("cannot connect: nothing listens on that port")
	case strings.Contains(text, "no such host"), strings.Contains(text, "produced zero addresses"):
		return errors.New("cannot connect: unknown host name")
	case strings.Contains(text, "does not look like a TLS handshake"), strings.Contains(text, "ALPN"):
		return errors.New("cannot connect: another kind of server answers on that port")
	}
	return errors.New("cannot connect")
}

// distrust finds in an error what TLS has against a certificate; empty: it is about something else.
func distrust(err error) string {
	text := status.Convert(err).Message()
	for _, mark := range []string{"remote error: tls: ", "tls: failed to verify certificate: ", "x509: "} {
		if i := strings.Index(text, mark); i >= 0 {
			return strings.TrimRight(text[i:], `"`)
		}
	}
	return ""
}

// Connect returns a connection to any master, trying until window is over: for a call that must not be sent twice.
func (c *Client) Connect(ctx context.Context, window time.Duration) (found vzpb.ClusterClient, err error) {
	err = c.Read(ctx, window, func(_ context.Context, stub vzpb.ClusterClient, _ ...grpc.CallOption) error {
		found = stub
		return nil
	})
	return found, err
}
