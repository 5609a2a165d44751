package api

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func unknownUser(name string) error {
	return rpcerr.NotFound("user %q: unknown; %s shows the users", cluster.Ref{Kind: "user", Name: name}, diag.Do("user list"))
}

// AddUser implements the Cluster service.
func (s *Server) AddUser(ctx context.Context, r *vzpb.AddUserRequest) (*vzpb.UserResponse, error) {
	if err := cluster.ValidateUserName(r.Name); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	role, err := cluster.ParseRole(r.Role)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	exists := func(u cluster.User) error {
		return status.Errorf(codes.AlreadyExists, "%s is there already; 'user role' changes the role, 'user renew' issues a new certificate", u)
	}
	cert, err := s.certify(ctx, r.OpKey, r.Name, r.Csr, func(st *store.State) error {
		if u, ok := st.Users().Get(r.Name); ok {
			return exists(u)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.changeUser(ctx, "AddUser", r, func(tx *store.Tx, now time.Time) (string, error) {
		if u, ok := tx.Users().Get(r.Name); ok {
			return "", exists(u)
		}
		tx.Users().Put(cluster.User{Name: r.Name, Role: role, Certificates: []cluster.UserCertificate{cert}, Created: now, CreatedBy: callerOf(ctx).Name, Changed: now})
		return r.Name, nil
	})
}

// RenewUser implements the Cluster service.
func (s *Server) RenewUser(ctx context.Context, r *vzpb.RenewUserRequest) (*vzpb.UserResponse, error) {
	if r.RevokeOthers {
		return s.revokeOthers(ctx, r)
	}
	name, own := r.Name, false
	if c, ok := auth.CallerOf(ctx); ok && c.Kind == identity.User && (name == "" || name == c.Name) {
		name, own = c.Name, true
	}
	if !own {
		if err := auth.Require(ctx, cluster.RoleAdmin, "a certificate for somebody else"); err != nil {
			return nil, err
		}
	}
	cert, err := s.certify(ctx, r.OpKey, name, r.Csr, func(st *store.State) error {
		if _, ok := st.Users().Get(name); !ok {
			return unknownUser(name)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.changeUser(ctx, "RenewUser", r, func(tx *store.Tx, now time.Time) (string, error) {
		u, ok := tx.Users().Get(name)
		if !ok {
			return "", unknownUser(name)
		}
		if c, _ := auth.CallerOf(ctx); own && !u.Has(c.Serial) { // else a leaked certificate could outrun its revocation
			return "", rpcerr.Denied("this certificate of user %s was revoked just now", name)
		}
		if r.Name != "" {
			u.Certificates, u.Tokens = nil, nil // the key may be in wrong hands
		}
		u = u.WithCertificate(cert, now)
		u.Changed = now
		tx.Users().Put(u)
		return name, nil
	})
}

// revokeOthers leaves the caller only the certificate of this call. Unlike a renewal by name, it can be repeated if its answer is lost.
func (s *Server) revokeOthers(ctx context.Context, r *vzpb.RenewUserRequest) (*vzpb.UserResponse, error) {
	if r.Name != "" || len(r.Csr) > 0 {
		return nil, rpcerr.Invalid("revoke_others", "true", "given with a name or a key", "send it alone")
	}
	c, _ := auth.CallerOf(ctx)
	return s.changeUser(ctx, "RenewUser", r, func(tx *store.Tx, now time.Time) (string, error) {
		u, ok := tx.Users().Get(c.Name)
		if !ok || !u.Has(c.Serial) {
			return "", rpcerr.Denied("this certificate of user %s was revoked just now", c.Name)
		}
		u.Certificates = slices.DeleteFunc(u.Certificates, func(o cluster.UserCertificate) bool { return o.Serial != c.Serial })
		u.Tokens, u.Changed = nil, now
		tx.Users().Put(u)
		return u.Name, nil
	})
}

// certify signs a user's key, unless the operation was done before or check objects.
func (s *Server) certify(ctx context.Context, op, name string, csr []byte, check func(st *store.State) error) (cluster.UserCertificate, error) {
	var none cluster.UserCertificate
	if err := cluster.ValidateOpKey(op); err != nil {
		return none, rpcerr.ToStatus(err)
	}
	st, _, err := s.fresh(ctx)
	if err != nil {
		return none, err
	}
	if _, done := st.Operations().Get(op); done {
		return none, nil
	}
	if err := check(st); err != nil {
		return none, err
	}
	chain, serial, expires, err := s.pki.Sign(ctx, csr, identity.User, name)
	if err != nil {
		return none, rpcerr.ToStatus(err)
	}
	return cluster.UserCertificate{Serial: serial, Expires: expires, PEM: string(chain)}, nil
}

// changeUser makes a change of one user, and answers with all that his context needs.
func (s *Server) changeUser(ctx context.Context, method string, r keyed, change func(tx *store.Tx, now time.Time) (string, error)) (*vzpb.UserResponse, error) {
	st, name, _, err := s.mutate(ctx, method, r, change)
	if err != nil {
		return nil, err
	}
	u, ok := st.Users().Get(name)
	if !ok {
		return nil, unknownUser(name) // the operation was done before, and he was removed since
	}
	known, err := pki.Identities(st)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	meta, _ := st.Meta()
	out := &vzpb.UserResponse{Trust: known.Trust, ClusterId: meta.ClusterID}
	if n := len(u.Certificates); n > 0 {
		out.Certificates = u.Certificates[n-1].PEM
	}
	for m := range st.Masters().All() {
		out.Masters = append(out.Masters, m.APIAddr)
	}
	out.Json, err = record.Encode(shownUser(u))
	return out, err
}

// shownUser leaves out what only the user's own program needs.
func shownUser(u cluster.User) cluster.User {
	for i := range u.Certificates {
		u.Certificates[i].PEM = ""
	}
	u.Tokens = nil
	return u
}

// SetUserRole implements the Cluster service.
func (s *Server) SetUserRole(ctx context.Context, r *vzpb.SetUserRoleRequest) (*vzpb.UserResponse, error) {
	role, err := cluster.ParseRole(r.Role)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return s.changeUser(ctx, "SetUserRole", r, func(tx *store.Tx, now time.Time) (string, error) {
		u, ok := tx.Users().Get(r.Name)
		if !ok {
			return "", unknownUser(r.Name)
		}
		if u.Role == role {
			return u.Name, nil
		}
		if err := othersAdminister(tx, u); err != nil {
			return "", err
		}
		u.Role, u.Changed = role, now
		tx.Users().Put(u)
		return u.Name, nil
	})
}

// RemoveUser implements the Cluster service.
func (s *Server) RemoveUser(ctx context.Context, r *vzpb.RemoveUserRequest) (*vzpb.RemoveUserResponse, error) {
	_, _, _, err := s.mutate(ctx, "RemoveUser", r, func(tx *store.Tx, _ time.Time) (string, error) {
		u, ok := tx.Users().Get(r.Name)
		if !ok {
			return "", unknownUser(r.Name)
		}
		if err := othersAdminister(tx, u); err != nil {
			return "", err
		}
		tx.Users().Delete(u.Name)
		return u.Name, nil
	})
	return &vzpb.RemoveUserResponse{}, err
}

// othersAdminister refuses to take the role from the last admin: nobody could give it back.
func othersAdminister(tx *store.Tx, u cluster.User) error {
	if u.Role != cluster.RoleAdmin {
		return nil
	}
	for other := range tx.Users().All() {
		if other.Name != u.Name && other.Role == cluster.RoleAdmin {
			return nil
		}
	}
	return rpcerr.Refuse("user %s is the last admin; make somebody else one first ('user role NAME admin')", u.Name)
}

// ListUsers implements the Cluster service.
func (s *Server) ListUsers(ctx context.Context, _ *vzpb.ListUsersRequest) (*vzpb.ListUsersResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	list := []cluster.User{}
	for u := range st.Users().All() {
		list = append(list, shownUser(u))
	}
	return withJSON(&vzpb.ListUsersResponse{}, list)
}
