package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Times of a join token.
const (
	tokenLife    = time.Hour
	maxTokenLife = 30 * 24 * time.Hour
)

// joiner is the Join service.
type joiner struct {
	vzpb.UnimplementedJoinServer
	api      *Server
	refusals rate.Sometimes // are logged: anybody can cause them
}

// Enroll implements the Join service, on the leader.
func (s *joiner) Enroll(ctx context.Context, r *vzpb.EnrollRequest) (*vzpb.EnrollResponse, error) {
	if s.api.term.Load() == nil {
		return nil, rpcerr.NoLeader("it was lost just now")
	}
	if err := cluster.ValidateNodeName(r.Name); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	var chain []byte
	st, err := s.api.store.Update(ctx, func(tx *store.Tx) error {
		now := time.Now().UTC()
		number, err := pki.RedeemToken(tx, r, now)
		if err != nil {
			return err
		}
		a, err := s.api.pki.Signer(tx.State())
		if err != nil {
			return err
		}
		if chain, err = a.Sign(r.Csr, identity.Grant{Kind: identity.Kind(r.Kind), Name: r.Name, Enrolment: number}, now); err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		return nil
	})
	if err != nil {
		s.refusals.Do(func() {
			slog.Warn("join refused", "kind", record.ClipText(r.Kind), "name", r.Name, "token", record.ClipText(r.Token), "err", err)
		})
		return nil, rpcerr.ToStatus(err)
	}
	slog.Info("joined the cluster", "kind", r.Kind, "name", r.Name, "token", r.Token)
	out, err := s.answer(st, chain)
	if err == nil && r.Kind == string(identity.Master) {
		out.SealKey = s.api.cfg.Seal[:]
	}
	return out, err
}

func (s *joiner) answer(st *store.State, chain []byte) (*vzpb.EnrollResponse, error) {
	known, err := pki.Identities(st)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return &vzpb.EnrollResponse{Certificates: string(chain), Trust: known.Trust}, nil
}

// Renew implements the Join service, on every master.
func (s *joiner) Renew(ctx context.Context, r *vzpb.RenewRequest) (*vzpb.EnrollResponse, error) {
	p, ok := identity.FromContext(ctx)
	if !ok || p.Kind == identity.User {
		return nil, rpcerr.Denied("%s can't renew a certificate here", p)
	}
	st := s.api.store.View()
	a, err := s.api.pki.Signer(st)
	if err != nil {
		return nil, err
	}
	chain, err := a.Sign(r.Csr, identity.Grant{Kind: p.Kind, Name: p.Name, Enrolment: p.Enrolment()}, time.Now())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	slog.Info("certificate renewed", "for", p)
	return s.answer(st, chain)
}

// CreateToken implements the Cluster service.
func (s *Server) CreateToken(ctx context.Context, r *vzpb.CreateTokenRequest) (*vzpb.CreateTokenResponse, error) {
	kind, err := identity.ParseKind(r.Kind)
	if err != nil || kind == identity.User {
		return nil, rpcerr.Invalid("kind", r.Kind, "a join token is for a host", "use master or node")
	}
	if r.Name != "" {
		if err := cluster.ValidateNodeName(r.Name); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
	}
	life := cmp.Or(time.Duration(r.TtlNs), tokenLife)
	if life < time.Second || life > maxTokenLife {
		return nil, rpcerr.Invalid("duration", life.String(), "a join token may last from a second to 30 days", "shorter is safer; an hour is the default")
	}
	if len(r.Hash) != 2*sha256.Size || len(r.Id) < 8 || len(r.Id) > 64 {
		return nil, rpcerr.Invalid("token", r.Id, "its id or hash is missing", "create it with vzctl-cluster")
	}
	st, id, _, err := s.mutate(ctx, "CreateToken", r, func(tx *store.Tx, now time.Time) (string, error) {
		if _, known := tx.Tokens().Get(r.Id); known {
			return "", status.Errorf(codes.AlreadyExists, "there is a join token %s already", r.Id)
		}
		tx.Tokens().Put(cluster.Token{ID: r.Id, Kind: string(kind), Name: r.Name, Hash: r.Hash, Created: now, Expires: now.Add(life)})
		return r.Id, nil
	})
	if err != nil {
		return nil, err
	}
	t, ok := st.Tokens().Get(id)
	if !ok {
		return nil, rpcerr.NotFound("join token %s: it was deleted meanwhile", id)
	}
	a, err := s.pki.Signer(st)
	if err != nil {
		return nil, err
	}
	pin := a.Pin()
	t.Hash = ""
	return withJSON(&vzpb.CreateTokenResponse{Pin: pin[:]}, t)
}

// ListTokens implements the Cluster service.
func (s *Server) ListTokens(ctx context.Context, _ *vzpb.ListTokensRequest) (*vzpb.ListTokensResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	list := []cluster.Token{}
	for t := range st.Tokens().All() {
		t.Hash, t.Request = "", ""
		list = append(list, t)
	}
	slices.SortFunc(list, func(a, b cluster.Token) int { return a.Created.Compare(b.Created) })
	return withJSON(&vzpb.ListTokensResponse{}, list)
}

// DeleteToken implements the Cluster service.
func (s *Server) DeleteToken(ctx context.Context, r *vzpb.DeleteTokenRequest) (*vzpb.DeleteTokenResponse, error) {
	_, _, _, err := s.mutate(ctx, "DeleteToken", r, func(tx *store.Tx, _ time.Time) (string, error) {
		if _, known := tx.Tokens().Get(r.Id); !known {
			return "", rpcerr.NotFound("join token %q: unknown; %s shows them", cluster.Ref{Kind: "join-token", Name: r.Id}, diag.Do("token list"))
		}
		tx.Tokens().Delete(r.Id)
		return r.Id, nil
	})
	return &vzpb.DeleteTokenResponse{}, err
}
