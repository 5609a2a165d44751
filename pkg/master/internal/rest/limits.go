package rest

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Limits of one master.
const (
	maxBody           = 1 << 20
	maxHeader         = 16 << 10
	maxConnections    = 1024
	sourceConnections = 256 // of one address, unless the rate is higher: a proxy needs more of both
	// DefaultRate is how many requests a second one client address may send. It may save up for burstSeconds.
	DefaultRate  = 50
	burstSeconds = 4
	// maxStreams leaves half of a follower's one connection to the leader for other calls.
	maxStreams     = 64
	maxUserStreams = 16
	// maxConversions counts the archives that have arrived: one is read, and the others wait.
	maxConversions     = 4
	maxUserConversions = 1
	// diskReserve is what the conversion of an archive leaves free, in bytes.
	diskReserve = 2 << 30
	// maxCount bounds the work of counting how many containers fit.
	maxCount = 100_000
	// lingerTime is how long a refused upload is still read.
	lingerTime = 2 * time.Second
	// ioTimeout is how long a client may take to send a body, or to read an answer or an event.
	ioTimeout = 30 * time.Second
)

// limiter has a token bucket for each client address.
type limiter struct {
	perSecond int

	mu      sync.Mutex
	clients map[netip.Addr]*rate.Limiter
	swept   time.Time
}

func (l *limiter) allow(remote string, now time.Time) error {
	from, _ := netip.ParseAddrPort(remote)
	addr := from.Addr().Unmap()
	if addr.Is6() { // a host can use any address of its /64
		addr = netip.PrefixFrom(addr, 64).Masked().Addr()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) > time.Minute {
		maps.DeleteFunc(l.clients, func(_ netip.Addr, bucket *rate.Limiter) bool { return bucket.TokensAt(now) >= float64(bucket.Burst()) })
		l.swept = now
	}
	if l.clients[addr] == nil {
		l.clients[addr] = rate.NewLimiter(rate.Limit(l.perSecond), burstSeconds*l.perSecond)
	}
	if !l.clients[addr].AllowN(now, 1) {
		return status.Errorf(codes.ResourceExhausted, "more than %d requests a second from this address; slow down", l.perSecond)
	}
	return nil
}

// stayOpen counts the request among those that stay open, until it ends.
func (c *call) stayOpen() error {
	who, err := c.caller()
	if err != nil {
		return err
	}
	release, err := c.server.streams.Take(c.peer.Name, cluster.Role(who.Role))
	if err == nil {
		c.release = release
	}
	return err
}
