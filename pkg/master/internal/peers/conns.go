package peers

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// restartWait is how long a call to an agent waits for one that is just being restarted or upgraded.
const restartWait = 3 * time.Second

// Dialer is what [rpc.Dial] is.
type Dialer func(addr string, creds credentials.TransportCredentials, opts ...grpc.DialOption) (*grpc.ClientConn, error)

// Endpoint is who a connection is to: an address alone may change hands.
type Endpoint struct {
	addr, name string
	boot       string // of a node's host
	user       string // whose streams it carries
}

// kept is a connection with the boots of the host that it was made for: the present one, and the one before.
type kept struct {
	*grpc.ClientConn
	boot, former string
}

// Conns keeps one connection to each address that this master talks to: other masters and agents.
type Conns struct {
	dial Dialer
	id   *identity.Identity

	mu   sync.Mutex
	open map[Endpoint]kept // without the boot
}

// Master returns the connection to a master.
func (c *Conns) Master(addr string) (*grpc.ClientConn, error) {
	return c.Get(Endpoint{addr: addr, name: identity.AnyMaster})
}

// MasterFor returns the connection to a master that carries one user's streams.
func (c *Conns) MasterFor(addr, user string) (*grpc.ClientConn, error) {
	return c.Get(Endpoint{addr: addr, name: identity.AnyMaster, user: user})
}

// NodeAt is how a node is dialled: nobody else at its address will do.
func NodeAt(n cluster.Node) Endpoint {
	return Endpoint{n.Info.Address, identity.ServerName(identity.Node, n.Name), n.BootID, ""}
}

// Get returns the connection to a server. It connects, and connects again, by itself. A host that has lost its power has closed
// nothing, and the first call on its old connection would fail: so a node gets a new one with each boot.
func (c *Conns) Get(to Endpoint) (*grpc.ClientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := Endpoint{addr: to.addr, name: to.name, user: to.user}
	old, ok := c.open[key]
	if ok && (to.boot == old.boot || to.boot == old.former) { // the caller may have an older record
		return old.ClientConn, nil
	}
	conn, err := c.dial(to.addr, c.id.Client(to.name))
	if err != nil {
		return nil, err
	}
	if c.open == nil {
		c.open = map[Endpoint]kept{}
	}
	if ok {
		old.Close()
	}
	c.open[key] = kept{conn, to.boot, old.boot}
	return conn, nil
}

// Ready is get for a call that should not fail only because the other end is being restarted: it waits a moment for the connection to
// stand. Whether it does or not, the call will tell.
func (c *Conns) Ready(ctx context.Context, to Endpoint) (*grpc.ClientConn, error) {
	conn, err := c.Get(to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, restartWait)
	defer cancel()
	for {
		state := conn.GetState()
		if state == connectivity.Ready {
			return conn, nil
		}
		conn.Connect()
		if !conn.WaitForStateChange(ctx, state) {
			return conn, nil
		}
	}
}

// Close closes all of them.
func (c *Conns) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.open {
		conn.Close()
	}
	c.open = nil
}

// CheckAddr tells whether others can dial a.
func CheckAddr(a string) error {
	host, port, err := net.SplitHostPort(a)
	if err != nil {
		return err
	}
	if ip := net.ParseIP(host); host == "" || (ip != nil && ip.IsUnspecified()) {
		return errors.New("other masters cannot connect to this address: it needs a host")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return errors.New("a port is needed")
	}
	return nil
}

// HopKey marks a call that another master has forwarded. It is never forwarded again: two masters that each take the other for the
// leader must not play ping-pong.
const HopKey = "vz-forwarded-by"

// Outgoing passes the caller's metadata on, with the hop marker and who he is.
func (m *Manager) Outgoing(ctx context.Context) context.Context {
	md, _ := metadata.FromIncomingContext(ctx)
	md = md.Copy()
	for key := range md {
		// gRPC sets these itself for each hop.
		if strings.HasPrefix(key, ":") || strings.HasPrefix(key, "grpc-") || key == "content-type" || key == "user-agent" {
			delete(md, key)
		}
	}
	md.Set(HopKey, m.cfg.ID)
	auth.Forward(ctx, md)
	return metadata.NewOutgoingContext(ctx, md)
}
