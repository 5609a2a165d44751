package api

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ListAuthorities implements the Cluster service.
func (s *Server) ListAuthorities(ctx context.Context, _ *vzpb.ListAuthoritiesRequest) (*vzpb.ListAuthoritiesResponse, error) {
	return read(ctx, s, s.authorities)
}

func (s *Server) authorities(ctx context.Context, st *store.State) (*vzpb.ListAuthoritiesResponse, error) {
	list := []cluster.AuthorityInfo{}
	for a := range st.Authorities().All() {
		info, err := s.authorityInfo(ctx, st, a)
		if err != nil {
			return nil, err
		}
		list = append(list, info)
	}
	slices.SortFunc(list, func(a, b cluster.AuthorityInfo) int { return b.Created.Compare(a.Created) })
	return withJSON(&vzpb.ListAuthoritiesResponse{}, list)
}

// authorityInfo describes an authority, and who still needs a former one.
func (s *Server) authorityInfo(ctx context.Context, st *store.State, a cluster.Authority) (cluster.AuthorityInfo, error) {
	info, err := identity.InfoOf(a)
	if err != nil {
		return info, status.Errorf(codes.Internal, "authority %s: %v", a.ID, err)
	}
	if info.Signs {
		return info, nil
	}
	now, err := pki.Identities(st)
	for who, c := range s.certificates(ctx, st) {
		if c.Authority == a.ID || !slices.Contains(c.Trusts, now.Authority) {
			info.NeededBy = append(info.NeededBy, who)
		}
	}
	slices.Sort(info.NeededBy)
	info.Users = neededByUsers(st, a)
	return info, rpcerr.ToStatus(err)
}

// neededByUsers is until when a user may still have a certificate that a former authority signed; zero: nobody has one.
func neededByUsers(st *store.State, a cluster.Authority) (until time.Time) {
	for u := range st.Users().All() {
		var newest time.Time
		for _, c := range u.Certificates {
			if c.Expires.After(newest) {
				newest = c.Expires
			}
		}
		if newest.Add(-identity.UserLife).Before(a.Replaced) && newest.After(until) {
			until = newest
		}
	}
	return until
}

// certificates is how every master and node stands with its certificate. One that does not say counts as one that has an old one.
func (s *Server) certificates(ctx context.Context, st *store.State) map[string]cluster.CertificateInfo {
	out := map[string]cluster.CertificateInfo{}
	for _, info := range s.peers.List(ctx, st) {
		c := cluster.CertificateInfo{}
		if info.State != nil {
			c = info.State.Certificate
		}
		out["master "+info.ID] = c
	}
	for n := range st.Nodes().All() {
		out["node "+n.Name] = n.Info.Certificate
	}
	return out
}

// RotateAuthority implements the Cluster service.
func (s *Server) RotateAuthority(ctx context.Context, r *vzpb.RotateAuthorityRequest) (*vzpb.ListAuthoritiesResponse, error) {
	st, id, replayed, err := s.mutate(ctx, "RotateAuthority", r, func(tx *store.Tx, now time.Time) (string, error) {
		var former cluster.Authority
		for a := range tx.Authorities().All() {
			if !a.Replaced.IsZero() {
				return "", rpcerr.Refuse("the old CA %s is still trusted; %s shows who needs it, 'ca drop %s' removes it", a.ID, diag.Do("ca status"), a.ID)
			}
			former = a
		}
		old, err := identity.OpenAuthority(former, s.cfg.Seal)
		if err != nil {
			return "", err
		}
		next, err := identity.NewAuthority(former.Domain, old, now)
		if err != nil {
			return "", err
		}
		rec, err := next.Record(s.cfg.Seal, now)
		if err != nil {
			return "", err
		}
		former.Replaced = now
		tx.Authorities().Put(former)
		tx.Authorities().Put(rec)
		return rec.ID, nil
	})
	if err != nil {
		return nil, err
	}
	if !replayed {
		slog.Info("another authority signs from now on", "authority", id)
	}
	return s.authorities(ctx, st)
}

// DropAuthority implements the Cluster service.
func (s *Server) DropAuthority(ctx context.Context, r *vzpb.DropAuthorityRequest) (*vzpb.ListAuthoritiesResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	a, known := st.Authorities().Get(r.Id)
	if _, done := st.Operations().Get(r.OpKey); !done {
		switch {
		case !known:
			return nil, rpcerr.NotFound("authority %q: unknown; %s shows them", cluster.Ref{Kind: "authority", Name: r.Id}, diag.Do("ca status"))
		case a.Replaced.IsZero():
			return nil, rpcerr.Refuse("authority %s is the one that signs; %s first", r.Id, diag.Do("ca rotate"))
		case !r.Force:
			if err := s.droppable(ctx, st, a); err != nil {
				return nil, err
			}
		}
	}
	return write(ctx, s, "DropAuthority", r, s.authorities, func(tx *store.Tx, _ time.Time) (string, error) {
		tx.Authorities().Delete(r.Id)
		return r.Id, nil
	})
}

// droppable refuses while somebody would be cut off.
func (s *Server) droppable(ctx context.Context, st *store.State, former cluster.Authority) error {
	switch a, err := s.authorityInfo(ctx, st, former); {
	case err != nil:
		return err
	case len(a.NeededBy) > 0:
		return rpcerr.Refuse("authority %s is still needed by %v: they renew their certificates by themselves while they run; with --force they would need new join tokens", a.ID, a.NeededBy)
	case time.Now().Before(a.Users):
		return rpcerr.Refuse("until %s users may have certificates of authority %s; they get new ones when they use the cluster, and --force cuts off those who have not", a.Users.Format(time.DateOnly), a.ID)
	}
	return nil
}
