package auth

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// Recheck is how often it is looked whether a user may still have a stream that he has open.
const Recheck = time.Second

// Unary is the interceptor for unary calls.
func (g *Guard) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	ctx, r, err := g.admit(ctx, info.FullMethod)
	if err == nil {
		err = r.own(ctx, req)
	}
	if err != nil {
		g.denied(ctx, r, req, err)
		return nil, err
	}
	ctx, begun, err := g.begin(ctx, r, req)
	if err != nil {
		return nil, err
	}
	resp, err := next(ctx, req)
	g.end(r, begun, err)
	return resp, err
}

// Stream is the interceptor for streams. A user who may not have the stream any more loses it.
func (g *Guard) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	ctx, r, err := g.admit(ss.Context(), info.FullMethod)
	if err != nil {
		g.denied(ctx, r, nil, err)
		return err
	}
	s := &stream{ServerStream: ss, g: g, r: r, ctx: ctx}
	c, known := CallerOf(ctx)
	if !known || c.Kind != identity.User {
		err = next(srv, s)
	} else {
		err = g.whileAllowed(s, c, func() error { return next(srv, s) })
	}
	return s.end(err)
}

// whileAllowed runs a handler until it is done or the caller may not have it any more. What the handler waits for ends then, too: gRPC
// ends the stream's context, and with it all that is sent and received, when the interceptor returns.
func (g *Guard) whileAllowed(s *stream, c Caller, handler func() error) error {
	t := &grant{g: g, r: s.r, c: c}
	s.grant = t
	type outcome struct {
		err   error
		panic any
	}
	done := make(chan outcome, 1)
	go func() {
		o := outcome{}
		defer func() {
			if p := recover(); p != nil {
				o.panic = fmt.Sprintf("%v\n%s", p, debug.Stack())
			}
			done <- o
		}()
		o.err = handler()
	}()
	tick := time.NewTicker(g.recheck)
	defer tick.Stop()
	for {
		select {
		case o := <-done:
			if o.panic != nil {
				panic(o.panic) // the server's own recovery deals with it
			}
			return o.err
		case <-tick.C:
			if err := t.check(); err != nil {
				return err
			}
		}
	}
}

// stream looks at what comes in: the first message says what the call is about.
type stream struct {
	grpc.ServerStream
	g     *Guard
	r     *Rule
	grant *grant // of a user; set before the handler runs

	mu      sync.Mutex
	ctx     context.Context
	started bool
	begun   *audit.Record
	refusal error // why the call was ended here; it wins over what the handler makes of it
}

// Context implements grpc.ServerStream. From the first message on it has the mark of the call's record.
func (s *stream) Context() context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.grant != nil {
		return context.WithValue(s.ctx, grantKey{}, s.grant)
	}
	return s.ctx
}

// RecvMsg implements grpc.ServerStream.
func (s *stream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if s.r.self == nil && !s.r.Recorded() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusal = s.r.own(s.ctx, m); s.refusal != nil {
		s.g.denied(s.ctx, s.r, m, s.refusal)
		return s.refusal
	}
	if !s.started {
		s.started = true
		s.ctx, s.begun, s.refusal = s.g.begin(s.ctx, s.r, m)
	}
	return s.refusal
}

// end records how the call ended, and returns the error that it ends with.
func (s *stream) end(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusal != nil {
		err = s.refusal
	}
	s.g.end(s.r, s.begun, err)
	s.begun, s.started = nil, true // the handler may still be on its way out
	return err
}
