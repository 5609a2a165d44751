// Package rest serves the Cluster service as JSON over HTTPS.
//
// It decides nothing itself. A request becomes a gRPC call to this master, made on behalf of the client as a follower forwards a call
// to the leader. So authorization, audit, idempotency and forwarding are those of gRPC. routes.go lists the routes.
package rest

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzhttp"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/internal/slots"
	"github.com/vzcluster/vzcluster/pkg/master/internal/share"
)

// Config is what a [Server] needs.
type Config struct {
	Cluster grpc.ClientConnInterface // to a master, with a master's identity
	Client  *client.Client           // the same, for the routes that take several calls
	// UploadDir holds an archive while it is converted. It is emptied at the start. Empty: TMPDIR, or /var/tmp.
	UploadDir string
	TLS       *tls.Config
	Page      http.Handler // serves what is outside the API
	Rate      int          // 0: DefaultRate
}

// Server is the REST API of one master.
type Server struct {
	cfg       Config
	def       *definition
	handler   http.Handler
	limiter   limiter
	streams   share.Places
	converter *converter
	counting  sync.Mutex // one capacity is counted at a time
}

// New fails if a route does not fit its method.
func New(cfg Config) (*Server, error) {
	def, err := define()
	if err != nil {
		return nil, fmt.Errorf("REST routes: %w", err)
	}
	s := &Server{cfg: cfg, def: def, converter: newConverter(cfg.UploadDir)}
	if err := s.converter.clear(); err != nil {
		return nil, err
	}
	s.limiter.perSecond, s.limiter.clients = cmp.Or(cfg.Rate, DefaultRate), map[netip.Addr]*rate.Limiter{}
	s.streams = share.Places{What: "streams", Total: maxStreams, Each: maxUserStreams}
	api, verbs := http.NewServeMux(), map[string][]string{}
	for _, r := range def.routes {
		h := http.Handler(s.serve(r))
		if !r.streams() && !r.raw {
			h = gzhttp.GzipHandler(h)
		}
		api.Handle(r.verb+" "+r.path, h)
		verbs[r.path] = append(verbs[r.path], r.verb)
	}
	other := http.NewServeMux()
	for path, allowed := range verbs {
		other.HandleFunc(path, func(w http.ResponseWriter, req *http.Request) {
			allow := strings.Join(slices.Sorted(slices.Values(allowed)), ", ")
			w.Header().Set("Allow", allow)
			fail(w, problem(http.StatusMethodNotAllowed, "INVALID_ARGUMENT", "%.20s is not possible here; use %s", req.Method, allow))
		})
	}
	other.HandleFunc("/", func(w http.ResponseWriter, req *http.Request) {
		fail(w, problem(http.StatusNotFound, "NOT_FOUND", "%.200q: no such route; see /openapi.json", req.URL.Path))
	})
	api.Handle("/", other)
	mux := http.NewServeMux()
	mux.Handle("/v1/", sameOrigin(api))
	mux.Handle("/openapi.json", gzhttp.GzipHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		doc, err := def.document()
		if err != nil {
			fail(w, err)
			return
		}
		w.Header().Set("Content-Type", mediaJSON)
		_, _ = w.Write(doc) // the client has gone
	})))
	mux.Handle("/", gzhttp.GzipHandler(cfg.Page))
	s.handler = mux
	return s, nil
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	if req.ContentLength != 0 {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(ioTimeout))
	}
	if err := s.limiter.allow(req.RemoteAddr, time.Now()); err != nil {
		fail(w, err)
		return
	}
	if !strings.HasPrefix(req.URL.Path, "/v1/") { // a route sets it when it answers
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(ioTimeout))
	}
	s.handler.ServeHTTP(w, req)
}

// sameOrigin refuses what another site has a browser send with the user's cookie or certificate.
func sameOrigin(next http.Handler) http.Handler {
	protection := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		probe := *req
		probe.Method = http.MethodPost // Check lets every GET pass, but one of them opens a shell
		if protection.Check(&probe) != nil {
			fail(w, problem(http.StatusForbidden, "PERMISSION_DENIED", "a request from another site is refused; use the master's own page, or a program"))
			return
		}
		next.ServeHTTP(w, req)
	})
}

// Serve serves on lis until ctx ends, which is no error.
func (s *Server) Serve(ctx context.Context, lis net.Listener) error {
	srv := &http.Server{Handler: s, TLSConfig: s.cfg.TLS, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: maxHeader,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    slog.NewLogLogger(slog.Default().Handler(), slog.LevelDebug)} // failed handshakes, which anybody can cause
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	srv.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateActive || state == http.StateIdle {
			c.(*tls.Conn).NetConn().(*slots.Conn).SetIdle(state == http.StateIdle)
		}
	}
	err := srv.ServeTLS(slots.Listen(lis, slots.Limits{Total: maxConnections, PerSource: max(sourceConnections, s.cfg.Rate)}), "", "")
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("serve %s: %w", lis.Addr(), err)
}
