package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// MasterState implements the Cluster service, on every master.
func (s *Server) MasterState(context.Context, *vzpb.MasterStateRequest) (*vzpb.MasterStateResponse, error) {
	return withJSON(&vzpb.MasterStateResponse{}, s.peers.State())
}

// ListMasters implements the Cluster service.
func (s *Server) ListMasters(ctx context.Context, _ *vzpb.ListMastersRequest) (*vzpb.ListMastersResponse, error) {
	return read(ctx, s, s.listMasters)
}

func (s *Server) listMasters(ctx context.Context, st *store.State) (*vzpb.ListMastersResponse, error) {
	return withJSON(&vzpb.ListMastersResponse{}, peers.WithEnrolled(s.peers.List(ctx, st), st))
}

// RemoveMaster implements the Cluster service.
func (s *Server) RemoveMaster(ctx context.Context, r *vzpb.RemoveMasterRequest) (*vzpb.ListMastersResponse, error) {
	if len(r.Ids) == 0 {
		return nil, rpcerr.Invalid("masters", "", "none named", "name at least one; 'master list' shows them")
	}
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	if _, done := st.Operations().Get(r.OpKey); !done {
		if err := s.peers.RemoveServers(ctx, st, r); err != nil {
			return nil, err
		}
	}
	return write(ctx, s, "RemoveMaster", r, s.listMasters, func(tx *store.Tx, now time.Time) (string, error) {
		for _, id := range r.Ids {
			rec, ok := tx.Masters().Get(id)
			if ok && rec.Instance != "" {
				tx.Next(peers.RemovedCounter(rec.Instance))
			}
			tx.Masters().Delete(id)
			if r.KeepIdentity {
				pki.KeepMaster(tx, id)
			} else {
				pki.Revoke(tx, identity.Master, id, now)
			}
		}
		return strings.Join(r.Ids, ","), nil
	})
}

// StepDown implements the Cluster service.
func (s *Server) StepDown(ctx context.Context, r *vzpb.StepDownRequest) (*vzpb.StepDownResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	infos := s.peers.List(ctx, st)
	if r.To != "" {
		i := slices.IndexFunc(infos, func(m cluster.MasterInfo) bool { return m.ID == r.To })
		switch {
		case !s.peers.Embedded():
			return nil, rpcerr.Refuse("with --store etcd the next leader cannot be chosen; leave --to out")
		case i < 0:
			return nil, rpcerr.NotFound("master %q: unknown; %s shows the masters", cluster.Ref{Kind: "master", Name: r.To}, diag.Do("master list"))
		case !infos[i].Voter:
			return nil, rpcerr.Refuse("master %s does not vote (yet), so it can't lead", r.To)
		case infos[i].State == nil:
			return nil, rpcerr.Refuse("master %s does not answer: %s", r.To, infos[i].Error)
		}
	} else if _, err := peers.Successor(infos, []string{s.cfg.ID}); err != nil {
		return nil, err
	}
	// Who led is noted first: the same request again must not depose the successor.
	_, was, _, err := s.mutate(ctx, "StepDown", r, func(*store.Tx, time.Time) (string, error) { return s.cfg.ID, nil })
	if err != nil {
		return nil, err
	}
	out := &vzpb.StepDownResponse{Was: was}
	if was != s.cfg.ID || r.To == s.cfg.ID {
		return out, nil
	}
	if err := s.peers.HandOver(ctx, r.To); err != nil {
		return nil, status.Errorf(codes.Unavailable, "the leadership could not be handed over: %v; master %s still leads, try again", err, s.cfg.ID)
	}
	return out, nil
}

// AddMaster implements the Cluster service.
func (s *Server) AddMaster(ctx context.Context, r *vzpb.AddMasterRequest) (*vzpb.AddMasterResponse, error) {
	return s.peers.AddMaster(ctx, r)
}

// AdmitMaster implements the Cluster service, on every master.
func (s *Server) AdmitMaster(ctx context.Context, r *vzpb.AdmitMasterRequest) (*vzpb.AdmitMasterResponse, error) {
	return s.peers.AdmitMaster(ctx, r)
}
