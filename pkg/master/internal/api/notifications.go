package api

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/notify"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// SetNotifyTarget implements the Cluster service.
func (s *Server) SetNotifyTarget(ctx context.Context, r *vzpb.SetNotifyTargetRequest) (*vzpb.NotifyTargetsResponse, error) {
	t, err := notify.NewTarget(s.cfg.Seal, r)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	hash := hmac.New(sha256.New, s.cfg.Seal[:]) // a plain hash in the operation's record would let its readers try passwords
	hash.Write([]byte(requestHash(r)))
	st, _, _, err := s.mutateHash(ctx, s.store.Update, "SetNotifyTarget", r.OpKey, hex.EncodeToString(hash.Sum(nil)), func(tx *store.Tx, now time.Time) (string, error) {
		tx.NotifyTargets().Watch()
		was, exists := tx.NotifyTargets().Get(t.Name)
		if !exists && tx.State().NotifyTargets().Len() >= cluster.MaxNotifyTargets {
			return "", rpcerr.Refuse("there are %d targets, which is the limit; delete one", cluster.MaxNotifyTargets)
		}
		t.Chosen = len(r.Topics) > 0 && tx.State().FormatInForce() >= cluster.Format6
		if t.Since = now; slices.Equal(was.Subscribed(), t.Subscribed()) {
			t.Since = was.Since
		}
		tx.NotifyTargets().Put(t)
		return t.Name, record.RequireFormat(tx.State(), cluster.Format5, "notifications")
	})
	if err != nil {
		return nil, err
	}
	return notifyTargets(ctx, st)
}

func unknownTarget(name string) error {
	return rpcerr.NotFound("target %.80q: unknown; %s shows the targets", cluster.Ref{Kind: "target", Name: name}, diag.Do("notify list"))
}

// RemoveNotifyTarget implements the Cluster service.
func (s *Server) RemoveNotifyTarget(ctx context.Context, r *vzpb.RemoveNotifyTargetRequest) (*vzpb.NotifyTargetsResponse, error) {
	return write(ctx, s, "RemoveNotifyTarget", r, notifyTargets, func(tx *store.Tx, _ time.Time) (string, error) {
		if _, ok := tx.NotifyTargets().Get(r.Name); !ok {
			return "", unknownTarget(r.Name)
		}
		tx.NotifyTargets().Delete(r.Name)
		return r.Name, nil
	})
}

// TestNotifyTarget implements the Cluster service.
func (s *Server) TestNotifyTarget(ctx context.Context, r *vzpb.TestNotifyTargetRequest) (*vzpb.NotifyTargetsResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	t, ok := st.NotifyTargets().Get(r.Name)
	if !ok {
		return nil, unknownTarget(r.Name)
	}
	if err := (notify.Sender{Store: s.store, Seal: s.cfg.Seal}).Test(ctx, t); err != nil {
		return nil, rpcerr.Refuse("target %s: the test from master %s failed: %v", t.Name, s.cfg.ID, err)
	}
	return notifyTargets(ctx, s.store.View())
}

// ListNotifyTargets implements the Cluster service.
func (s *Server) ListNotifyTargets(ctx context.Context, _ *vzpb.ListNotifyTargetsRequest) (*vzpb.NotifyTargetsResponse, error) {
	return read(ctx, s, notifyTargets)
}

func notifyTargets(_ context.Context, st *store.State) (*vzpb.NotifyTargetsResponse, error) {
	all := []cluster.NotifyTarget{}
	for t := range st.NotifyTargets().All() {
		t.Topics, t.Sealed, t.Pending = t.Subscribed(), "", len(notify.Pending(st, t.Name))
		all = append(all, t)
	}
	return withJSON(&vzpb.NotifyTargetsResponse{}, all)
}
