package api

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	defaultAPITokenLife = 30 * 24 * time.Hour
	maxAPITokenLife     = 366 * 24 * time.Hour
	loginLife           = 5 * time.Minute
	sessionLife         = 12 * time.Hour
	// maxAPITokens is how many tokens of one kind a user may have.
	maxAPITokens = 32
)

var secretHashRE = regexp.MustCompile(`^[0-9a-f]{64}$`)

// CreateAPIToken implements the Cluster service.
func (s *Server) CreateAPIToken(ctx context.Context, r *vzpb.CreateAPITokenRequest) (*vzpb.APITokenResponse, error) {
	c, _ := auth.CallerOf(ctx)
	user := cmp.Or(r.User, c.Name)
	if user != c.Name {
		if err := auth.Require(ctx, cluster.RoleAdmin, "a token for somebody else"); err != nil {
			return nil, err
		}
	}
	t := cluster.APIToken{Hash: r.Hash, Kind: cluster.TokenAPI, Name: record.ClipText(r.Name), Role: cluster.Role(r.Role)}
	life := cmp.Or(time.Duration(r.TtlNs), defaultAPITokenLife)
	if r.Login {
		t.Kind, life = cluster.TokenLogin, loginLife
	}
	if life < time.Second || life > maxAPITokenLife {
		return nil, rpcerr.Invalid("duration", life.String(), "out of range: 1s to 366 days", "for example 720h")
	}
	if len(r.Name) > 100 {
		return nil, rpcerr.Invalid("name", r.Name, "longer than 100 bytes", "shorten it")
	}
	if _, err := cluster.ParseRole(r.Role); r.Role != "" && err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return s.addAPIToken(ctx, "CreateAPIToken", r, user, life, func(u *cluster.User) (cluster.APIToken, error) {
		if t.Role != "" && !u.Role.Includes(t.Role) {
			return t, rpcerr.Refuse("a token cannot do more than its %s; choose a lower role", u)
		}
		return t, nil
	})
}

// Login implements the Cluster service.
func (s *Server) Login(ctx context.Context, r *vzpb.LoginRequest) (*vzpb.APITokenResponse, error) {
	c, _ := auth.CallerOf(ctx)
	return s.addAPIToken(ctx, "Login", r, c.Name, sessionLife, func(u *cluster.User) (cluster.APIToken, error) {
		i, ok := auth.TokenOf(c, *u)
		if !ok || u.Tokens[i].Kind != cluster.TokenLogin {
			return cluster.APIToken{}, status.Error(codes.Unauthenticated, "this is not a login link, or it was used already; 'vzctl-cluster ui' prints a new one")
		}
		t := cluster.APIToken{Hash: r.Hash, Kind: cluster.TokenSession, Role: u.Tokens[i].Role}
		u.Tokens = slices.Delete(u.Tokens, i, i+1)
		return t, nil
	})
}

// addAPIToken stores the token that next makes, and drops the user's expired ones.
func (s *Server) addAPIToken(ctx context.Context, method string, r keyed, user string, life time.Duration, next func(*cluster.User) (cluster.APIToken, error)) (*vzpb.APITokenResponse, error) {
	st, id, _, err := s.mutate(ctx, method, r, func(tx *store.Tx, now time.Time) (string, error) {
		if err := record.RequireFormat(tx.State(), cluster.Format4, "API tokens"); err != nil {
			return "", err
		}
		u, ok := tx.Users().Get(user)
		if !ok {
			return "", unknownUser(user)
		}
		t, err := next(&u)
		if err != nil {
			return "", err
		}
		if _, _, taken := findAPIToken(tx.State(), t.ID()); taken || !secretHashRE.MatchString(t.Hash) {
			return "", rpcerr.Invalid("hash", t.Hash, "not the SHA-256 of a new secret", "send 64 hex digits")
		}
		t.Created, t.Expires = now, now.Add(life)
		u.Tokens = slices.DeleteFunc(u.Tokens, func(o cluster.APIToken) bool { return !now.Before(o.Expires) })
		if same := slices.DeleteFunc(slices.Clone(u.Tokens), func(o cluster.APIToken) bool { return o.Kind != t.Kind }); len(same) >= maxAPITokens {
			if t.Kind == cluster.TokenAPI {
				return "", rpcerr.Refuse("user %s has %d API tokens already; revoke one (%s)", u.Name, maxAPITokens, diag.Do("api-token list"))
			}
			u.Tokens = slices.DeleteFunc(u.Tokens, func(o cluster.APIToken) bool { return o.Hash == same[0].Hash })
		}
		u.Tokens = append(u.Tokens, t)
		tx.Users().Put(u)
		return t.ID(), nil
	})
	if err != nil {
		return nil, err
	}
	u, t, ok := findAPIToken(st, id)
	if !ok {
		return nil, unknownAPIToken(id) // the operation was done before, and the token has ended since
	}
	return withJSON(&vzpb.APITokenResponse{}, t.Info(u))
}

func findAPIToken(st *store.State, id string) (cluster.User, cluster.APIToken, bool) {
	for u := range st.Users().All() {
		for _, t := range u.Tokens {
			if t.ID() == id {
				return u, t, true
			}
		}
	}
	return cluster.User{}, cluster.APIToken{}, false
}

func unknownAPIToken(id string) error {
	return rpcerr.NotFound("API token %.12q: unknown; %s shows the tokens", cluster.Ref{Kind: "api-token", Name: id}, diag.Do("api-token list"))
}

// ListAPITokens implements the Cluster service.
func (s *Server) ListAPITokens(ctx context.Context, r *vzpb.ListAPITokensRequest) (*vzpb.ListAPITokensResponse, error) {
	if r.All {
		if err := auth.Require(ctx, cluster.RoleAdmin, "the tokens of other users"); err != nil {
			return nil, err
		}
	}
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	c, _ := auth.CallerOf(ctx)
	list, now := []cluster.APITokenInfo{}, time.Now()
	for u := range st.Users().Where(func(u *cluster.User) bool { return r.All || u.Name == c.Name }) {
		for _, t := range u.Tokens {
			if now.Before(t.Expires) {
				list = append(list, t.Info(u))
			}
		}
	}
	return withJSON(&vzpb.ListAPITokensResponse{}, list)
}

// RevokeAPIToken implements the Cluster service.
func (s *Server) RevokeAPIToken(ctx context.Context, r *vzpb.RevokeAPITokenRequest) (*vzpb.RevokeAPITokenResponse, error) {
	c, _ := auth.CallerOf(ctx)
	shown := cluster.APIToken{Hash: c.TokenHash()}.ID()
	id := cmp.Or(r.Id, shown)
	_, _, _, err := s.mutate(ctx, "RevokeAPIToken", r, func(tx *store.Tx, _ time.Time) (string, error) {
		owner, _, ok := findAPIToken(tx.State(), id)
		if !ok {
			return "", unknownAPIToken(id)
		}
		// A token with a lesser role must not end its user's other tokens.
		if own := id == shown || shown == "" && owner.Name == c.Name; !own {
			if err := auth.Require(ctx, cluster.RoleAdmin, "revoking another token"); err != nil {
				return "", err
			}
		}
		u, _ := tx.Users().Get(owner.Name)
		u.Tokens = slices.DeleteFunc(u.Tokens, func(t cluster.APIToken) bool { return t.ID() == id })
		tx.Users().Put(u)
		return id, nil
	})
	return &vzpb.RevokeAPITokenResponse{}, err
}

// GetCaller implements the Cluster service.
func (s *Server) GetCaller(ctx context.Context, _ *vzpb.GetCallerRequest) (*vzpb.GetCallerResponse, error) {
	c, _ := auth.CallerOf(ctx)
	return &vzpb.GetCallerResponse{User: c.Name, Role: string(c.Role)}, nil
}
