// Package api serves the gRPC services. It validates requests, writes desired state together with each operation's key, and
// forwards calls from a follower to the leader.
package api

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/maintenance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/rebalance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/events"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/master/internal/share"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Config is what the API needs of the master's configuration.
type Config struct {
	ID, Advertise string
	Identity      *identity.Identity
	Seal          identity.SealKey
	Audit         *audit.Log // may be nil
	Leases        session.Leases
	Events        *events.Buffer
}

// Term holds the components that exist only while this master leads.
type Term struct {
	HA     *ha.Controller
	Resign func(error) // ends the term

	Context context.Context // ends with the leadership
	Number  uint64
	Since   time.Time
	*session.Hub
	Allocator   *placement.Allocator
	Provision   *provision.Controller
	Queue       *migration.Queue
	Rebalance   *rebalance.Controller
	Maintenance *maintenance.Controller
	Outlook     *outlook.Controller

	verified shared[[]cluster.Finding]
	summed   shared[summary]
}

// Server is the Cluster service. Most calls reach it on the leader only: see forward.go.
type Server struct {
	vzpb.UnimplementedClusterServer
	cfg     Config
	log     store.Log
	store   *store.Store
	peers   *peers.Manager
	pki     *pki.Manager
	guard   *auth.Guard
	term    atomic.Pointer[Term] // nil: not leading
	watches share.Places
	groups  groupCache
	pipe    *bufconn.Listener // see self.go
}

// New returns the API of one master.
func New(cfg Config, log store.Log, st *store.Store, p *peers.Manager, ca *pki.Manager) (s *Server, err error) {
	s = &Server{cfg: cfg, log: log, store: st, peers: p, pki: ca, pipe: bufconn.Listen(256 << 10)}
	s.watches = share.Places{What: "watches", Total: maxWatches, Each: maxWatches / 4}
	s.guard, err = s.newGuard()
	return s, err
}

// GRPC returns a server with all services. It fails if a method has no access rule.
func (s *Server) GRPC() (*grpc.Server, error) {
	srv := rpc.NewServer(s.cfg.Identity.Server(), grpc.ChainUnaryInterceptor(s.forwardUnary, s.guard.Unary, hideUnary),
		grpc.ChainStreamInterceptor(s.forwardStream, s.guard.Stream, hideStream))
	vzpb.RegisterClusterServer(srv, s)
	vzpb.RegisterSessionServer(srv, &sessions{api: s})
	vzpb.RegisterShutdownServer(srv, &shutdown{api: s})
	vzpb.RegisterJoinServer(srv, &joiner{api: s, refusals: rate.Sometimes{First: 20, Interval: 10 * time.Second}})
	return srv, s.guard.Covers(srv)
}

// FlushAudit writes what the audit log is still owed.
func (s *Server) FlushAudit() { s.guard.Flush() }

// Lead serves calls from t until end is called.
func (s *Server) Lead(t *Term) (end func()) {
	s.term.Store(t)
	return func() { s.term.CompareAndSwap(t, nil) }
}

// Term returns the current term, nil on a follower.
func (s *Server) Term() *Term { return s.term.Load() }

// leader returns the current term, or UNAVAILABLE.
func (s *Server) leader() (*Term, error) {
	if t := s.term.Load(); t != nil {
		return t, nil
	}
	return nil, rpcerr.NoLeader("it was lost just now")
}

// sessions is the Session service.
type sessions struct {
	vzpb.UnimplementedSessionServer
	api *Server
}

// Session hands an agent's stream to the current term.
func (s *sessions) Session(stream grpc.BidiStreamingServer[vzpb.Report, vzpb.Directive]) error {
	if t := s.api.Term(); t != nil {
		return t.Serve(stream)
	}
	return s.api.NotLeading()
}

// newGuard makes what stands before every method. What this master passes on to the leader is judged there.
func (s *Server) newGuard() (*auth.Guard, error) {
	g := auth.Guard{
		Users:   func(name string) (cluster.User, bool) { return s.store.View().Users().Get(name) },
		Ready:   func() bool { _, rev := s.store.View().Meta(); return rev != 0 },
		Object:  s.objectOf,
		Current: s.peers.InTouch,
	}
	if s.cfg.Audit != nil {
		g.Log = s.cfg.Audit
	}
	return auth.New(g)
}

// leading is the context of this master's term; if it does not lead, one that never ends.
func (s *Server) leading() context.Context {
	if t := s.term.Load(); t != nil {
		return t.Context
	}
	return context.Background()
}
