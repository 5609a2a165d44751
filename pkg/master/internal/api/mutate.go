package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/internal/jobcaller"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// keyed is a request that carries an operation key.
type keyed interface {
	proto.Message
	GetOpKey() string
}

// requestHash is equal for equal requests, whatever their key.
func requestHash(req proto.Message) string {
	m := proto.Clone(req).ProtoReflect()
	if f := m.Descriptor().Fields().ByName(protoreflect.Name("op_key")); f != nil {
		m.Clear(f)
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m.Interface())
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// mutate runs fn in one transaction together with the operation's record. fn returns the object that it made or changed. An operation
// whose key is known already does nothing again: replayed is true, and object is the first one's.
func (s *Server) mutate(ctx context.Context, method string, req keyed, fn func(tx *store.Tx, now time.Time) (object string, err error)) (st *store.State, object string, replayed bool, err error) {
	update := func(ctx context.Context, run func(*store.Tx) error) (*store.State, error) {
		return s.store.Update(ctx, func(tx *store.Tx) error {
			defer noteAction(tx, req)
			return run(tx)
		})
	}
	return s.mutateHash(ctx, update, method, req.GetOpKey(), requestHash(req), fn)
}

// noteAction adds a request's action to its operation: see [declared.Job].
func noteAction(tx *store.Tx, req keyed) {
	op, stored := tx.Operations().Get(req.GetOpKey())
	if r, ok := req.(interface{ GetAction() string }); ok && stored && op.Action == "" && tx.State().FormatInForce() >= cluster.Format6 {
		op.Action = r.GetAction()
		tx.Operations().Put(op)
	}
}

// reserve is mutate for a change that takes capacity, names or addresses. A dry run holds up no other change.
func (s *Server) reserve(ctx context.Context, method string, req keyed, fn func(t *Term, tx *placement.Txn, now time.Time) (object string, err error)) (st *store.State, object string, replayed bool, err error) {
	t, err := s.leader()
	if err != nil {
		return nil, "", false, err
	}
	var current *placement.Txn
	update := func(ctx context.Context, run func(*store.Tx) error) (*store.State, error) {
		reserve := t.Allocator.Reserve
		if r, ok := req.(plannable); ok && r.GetDryRun() {
			reserve = t.Allocator.Try
		}
		return reserve(ctx, func(tx *placement.Txn) error {
			current = tx
			return run(tx.Tx)
		})
	}
	return s.mutateHash(ctx, update, method, req.GetOpKey(), requestHash(req), func(_ *store.Tx, now time.Time) (string, error) { return fn(t, current, now) })
}

// updater runs one transaction.
type updater func(context.Context, func(*store.Tx) error) (*store.State, error)

func (s *Server) mutateHash(ctx context.Context, update updater, method, key, hash string, fn func(tx *store.Tx, now time.Time) (string, error)) (st *store.State, object string, replayed bool, err error) {
	if err := cluster.ValidateOpKey(key); err != nil {
		return nil, "", false, rpcerr.ToStatus(err)
	}
	st, err = failpoint.Get(s.leading(), failpoint.LeaderCall, func() (*store.State, error) {
		return update(ctx, func(tx *store.Tx) (err error) {
			now := time.Now().UTC()
			object, replayed, err = record.Once(tx, method, key, hash, callerOf(ctx), now, func() (string, error) { return fn(tx, now) })
			return err
		})
	})
	if errors.Is(err, record.ErrDryRun) {
		return nil, object, replayed, err
	}
	if err != nil {
		return nil, object, replayed, rpcerr.ToStatus(err)
	}
	slog.Info("operation", "method", method, "object", object, "key", key, "replayed", replayed)
	return st, object, replayed, nil
}

func callerOf(ctx context.Context) record.Caller {
	by := record.Caller{Audit: auth.MarkOf(ctx)}
	if c, ok := auth.CallerOf(ctx); ok {
		by.Name, by.User, by.Role, by.Job = c.Peer.String(), c.Name, c.Role, jobcaller.Job(c.Serial)
	}
	return by
}
