package api

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// forwardConnect is how long a follower tries to reach the leader.
const forwardConnect = 2 * time.Second

// opaque is a message that is only passed on. All its fields are unknown ones, which are kept as they are.
type opaque = emptypb.Empty

// NotLeading is how a session ends on a master that does not lead.
func (s *Server) NotLeading() error {
	addr, _ := s.store.Leader()
	if addr == s.cfg.Advertise {
		addr = "" // so far only by raft's word; the term has not begun, or is ending
	}
	return diag.With(cluster.Diagnostic{Code: cluster.CodeNotLeader, Value: addr}, status.Errorf(codes.FailedPrecondition, "leader: %s", addr))
}

// leaderFor tells where to forward a call of the Cluster service; nil means: serve it here.
func (s *Server) leaderFor(ctx context.Context, method string) (*grpc.ClientConn, error) {
	if !isCluster(method) && !isShutdown(method) && method != vzpb.Join_Enroll_FullMethodName || s.term.Load() != nil || declared.Named(method).Access.GetLocal() {
		return nil, nil
	}
	if md, ok := metadata.FromIncomingContext(ctx); ok && len(md.Get(peers.HopKey)) > 0 {
		return nil, rpcerr.NoLeader("the leadership is moving")
	}
	addr, ok := s.store.Leader()
	switch {
	case !ok || addr == "":
		return nil, rpcerr.NoLeader("the masters have no quorum or are electing one")
	case addr == s.cfg.Advertise:
		return nil, rpcerr.NoLeader("this master is just taking over")
	}
	conn, err := s.peers.Conns.Master(addr)
	if err != nil {
		return nil, rpcerr.NoLeader(err.Error())
	}
	return conn, nil
}

// electionPatience is how long a command that is to be run in a container waits for a leader.
const electionPatience = 10 * time.Second

// awaitLeader is leaderFor, but for exec it waits while nobody leads: its client never asks twice, since the command might have been run.
func (s *Server) awaitLeader(ctx context.Context, method string) (*grpc.ClientConn, error) {
	for end := time.Now().Add(electionPatience); ; {
		conn, err := s.leaderFor(ctx, method)
		if err == nil || method != vzpb.Cluster_Exec_FullMethodName || time.Now().After(end) {
			return conn, err
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return nil, err
		}
	}
}

// forwardUnary sends unary calls on a follower to the leader.
func (s *Server) forwardUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if wantsStale(ctx, info.FullMethod) {
		return next(context.WithValue(ctx, staleContext{}, true), req)
	}
	conn, err := s.leaderFor(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	if conn == nil {
		return next(ctx, req)
	}
	if asksForAudit(req) { // an older leader would ignore the field
		if err := record.RequireFormat(s.store.View(), cluster.Format5, "--audit"); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
	}
	if err := connected(ctx, conn); err != nil {
		return nil, rpcerr.NoLeader("the leader can't be reached")
	}
	ctx, stop := s.whileLed(ctx)
	defer stop()
	out := &opaque{}
	var header, trailer metadata.MD
	if err := conn.Invoke(s.peers.Outgoing(ctx), info.FullMethod, req, out, grpc.Header(&header), grpc.Trailer(&trailer)); err != nil {
		if s.removed(err) {
			return nil, errRemoved
		}
		key := ""
		if r, ok := req.(keyed); ok {
			key = r.GetOpKey()
		}
		if key == "" && errors.Is(context.Cause(ctx), errDeposed) {
			return nil, rpcerr.NoLeader(errDeposed.Error())
		}
		return nil, lostMutation(key, len(header)+len(trailer) > 0, err)
	}
	return out, nil
}

func asksForAudit(req any) bool {
	switch r := req.(type) {
	case *vzpb.MigrateRequest:
		return r.Audit
	case interface {
		GetOptions() *vzpb.MaintenanceOptions
	}:
		return r.GetOptions().GetAudit()
	}
	return false
}

var errDeposed = errors.New("another master leads by now")

// whileLed ends a call that was forwarded when the leader is another one: one that was cut off would be waited for until the connection breaks.
func (s *Server) whileLed(ctx context.Context) (context.Context, func()) {
	const look = time.Second // most calls are answered long before
	ctx, cancel := context.WithCancelCause(ctx)
	was, _ := s.store.Leader()
	var t *time.Timer
	t = time.AfterFunc(time.Hour, func() {
		if now, ok := s.store.Leader(); ok && now != was {
			cancel(errDeposed)
		} else if ctx.Err() == nil {
			t.Reset(look)
		}
	})
	t.Reset(look)
	return ctx, func() {
		cancel(nil)
		t.Stop()
	}
}

// connected waits until conn stands. What fails here was never sent.
func connected(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(ctx, forwardConnect)
	defer cancel()
	conn.Connect()
	for {
		s := conn.GetState()
		switch s {
		case connectivity.Ready:
			return nil
		case connectivity.TransientFailure, connectivity.Shutdown:
			return errors.New("no connection")
		case connectivity.Idle:
			conn.Connect()
		}
		if !conn.WaitForStateChange(ctx, s) {
			return ctx.Err()
		}
	}
}

// removed tells whether the leader has refused a forwarded call because this master is no member any more: it never came to look at the call, and the caller
// is to ask another master.
func (s *Server) removed(err error) bool {
	return diag.Of(err) == cluster.Diagnose(cluster.CodeRevoked, cluster.Ref{Kind: string(identity.Master), Name: s.cfg.Identity.Self().Name})
}

var errRemoved = rpcerr.NoLeader("this master was removed from the cluster")

// lostMutation gives the error of a forwarded call its meaning: a leader that is gone without an answer may have done what the operation
// key says, or its successor may find it in the log.
func lostMutation(key string, answered bool, err error) error {
	if key == "" || answered {
		return err
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.Canceled, codes.DeadlineExceeded:
		return status.Errorf(codes.Unknown, "the outcome is not known: the leader was lost during the call (%s); retry with the same operation key", status.Convert(err).Message())
	}
	return err
}

// forwardStream relays streaming calls on a follower to the leader, both ways.
func (s *Server) forwardStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	conn, err := s.awaitLeader(ss.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	if conn == nil {
		return next(srv, ss)
	}
	// A connection has few streams, and one user's must not hold up all that this master forwards.
	if who, _ := auth.CallerOf(ss.Context()); s.store.View().Users().Rev(who.Name) != 0 {
		addr, _ := s.store.Leader()
		if conn, err = s.peers.Conns.MasterFor(addr, who.Name); err != nil {
			return rpcerr.NoLeader(err.Error())
		}
	}
	ctx, cancel := context.WithCancel(s.peers.Outgoing(ss.Context()))
	defer cancel()
	desc := &grpc.StreamDesc{StreamName: info.FullMethod, ServerStreams: true, ClientStreams: true}
	cs, err := conn.NewStream(ctx, desc, info.FullMethod)
	if err != nil {
		return err
	}
	var in proto.Message = &opaque{}
	if info.FullMethod == vzpb.Cluster_ImportTemplate_FullMethodName {
		in = &vzpb.ImportTemplateRequest{}
	}
	var key atomic.Pointer[string] // of an upload
	go pump(cs, ss, in, cancel, func(msg proto.Message) {
		if up, ok := msg.(*vzpb.ImportTemplateRequest); ok && up.GetHeader() != nil {
			k := up.GetHeader().OpKey
			key.Store(&k)
		}
	})
	for {
		msg := &opaque{}
		if err := cs.RecvMsg(msg); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			if s.removed(err) {
				return errRemoved
			}
			if k := key.Load(); k != nil {
				return lostMutation(*k, len(cs.Trailer()) > 0, err)
			}
			return err
		}
		if declared.Named(info.FullMethod).Access.GetWatch() {
			err = within(ss, msg)
		} else {
			err = ss.SendMsg(msg)
		}
		if err != nil {
			return err
		}
	}
}

// pump sends what the client sends, and shows it to look before. It ends with the client's half of the stream, or with the call.
func pump(cs grpc.ClientStream, ss grpc.ServerStream, kind proto.Message, cancel func(), look func(proto.Message)) {
	for {
		msg := kind.ProtoReflect().New().Interface()
		if err := ss.RecvMsg(msg); err != nil {
			if errors.Is(err, io.EOF) {
				_ = cs.CloseSend() // its error shows at RecvMsg
			} else {
				cancel()
			}
			return
		}
		look(msg)
		if cs.SendMsg(msg) != nil {
			return // the reason shows at RecvMsg
		}
	}
}
