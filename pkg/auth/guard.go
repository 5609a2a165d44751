package auth

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/jobcaller"
)

// Recorder takes the records of the audit log: an [audit.Log].
type Recorder interface {
	Append(r audit.Record, durable bool) (audit.Mark, error)
	Err() error // why the last one could not be written
}

// Guard stands before the methods of one server.
type Guard struct {
	// Users finds a user's record. Without it no user may do anything here: an agent has no records.
	Users func(name string) (cluster.User, bool)
	// Ready tells whether the records are there, so that a user who is not among them is none. nil: always.
	Ready func() bool
	// Current tells whether the records follow the cluster's now. While they do not, users lose their streams. nil: always.
	Current func() bool
	// Log takes the records of calls that change something. Without it nothing is recorded: agents carry out what masters have recorded.
	Log Recorder
	// Object finds what a request's reference means, for the audit log: a container's CTID and epoch for its name.
	Object func(method, ref string) (object string, epoch uint64)

	rules      map[string]*Rule // by method
	allowances *allowances
	recheck    time.Duration // Recheck, but in tests
}

// New completes g. It fails if a method that is linked into the program has no rule.
func New(g Guard) (*Guard, error) {
	table, err := Table()
	g.rules = map[string]*Rule{}
	for _, r := range table {
		g.rules[r.Method] = r
	}
	g.recheck = Recheck
	g.allowances = &allowances{buckets: map[account]*rate.Limiter{}, omitted: map[string]int{}}
	return &g, err
}

// Covers fails if srv serves a method without a rule. It is to be asked before srv serves.
func (g *Guard) Covers(srv *grpc.Server) error {
	for name, info := range srv.GetServiceInfo() {
		for _, m := range info.Methods {
			if method := "/" + name + "/" + m.Name; g.rules[method] == nil {
				return fmt.Errorf("access rules: %s is served and has none", method)
			}
		}
	}
	return nil
}

// admit decides about a call. The context that it returns knows the caller and what his role is.
func (g *Guard) admit(ctx context.Context, method string) (context.Context, *Rule, error) {
	r := g.rules[method]
	if r == nil {
		return ctx, nil, status.Errorf(codes.PermissionDenied, "%.100q has no access rule, so nobody may call it", method)
	}
	c, known := CallerOf(ctx)
	if !known {
		if r.Anyone {
			return ctx, r, nil
		}
		return ctx, r, anonymous(r.Name())
	}
	if err := g.judge(r, &c); err != nil {
		return ctx, r, err
	}
	return context.WithValue(ctx, callerKey{}, c), r, nil
}

// judge tells why c may not call the method of r, and notes a user's role in c.
func (g *Guard) judge(r *Rule, c *Caller) error {
	switch {
	case r.Anyone:
		return nil
	case c.Kind == identity.Master && r.Master, c.Kind == identity.Node && r.Node:
		return nil
	case c.Kind != identity.User:
		return status.Errorf(codes.PermissionDenied, "%s is not for %s: the certificate of a %s is only valid for a %s's own calls; use a user's context", r.Name(), c.Peer, c.Kind, c.Kind)
	case r.User == "" || g.Users == nil:
		return status.Errorf(codes.PermissionDenied, "%s is an internal call of masters and nodes; 'vzctl-cluster --help' lists the commands for users", r.Name())
	}
	u, ok := g.Users(c.Name)
	started, isJob := jobcaller.Role(c.Serial)
	if isJob = isJob && c.Via != ""; isJob && u.Role.Includes(started) {
		u.Role = started
	}
	switch {
	case !ok && g.Ready != nil && !g.Ready():
		return status.Error(codes.Unavailable, "this master does not know the cluster's users yet; try another one, or again in some seconds")
	case c.TokenHash() != "":
		return judgeToken(r, c, u)
	case !ok:
		return status.Errorf(codes.PermissionDenied, "user %s is not known here (any more); an admin can add the user: 'vzctl-cluster user add %s'", c.Name, c.Name)
	case !isJob && !u.Has(c.Serial):
		return status.Errorf(codes.PermissionDenied, "this certificate of user %s is no longer valid; an admin can issue a new one: 'vzctl-cluster user renew %s'", c.Name, c.Name)
	case !u.Role.Includes(r.User):
		return status.Errorf(codes.PermissionDenied, "%s needs the role %s, and user %s is %s; an admin can change that: 'vzctl-cluster user role %s %s'", r.Name(), r.User, u.Name, u.Role, u.Name, r.User)
	}
	c.Role = u.Role
	return nil
}

// own refuses a request in which a master or an agent names somebody else than itself.
func (r *Rule) own(ctx context.Context, req any) error {
	c, ok := CallerOf(ctx)
	if r.self == nil || !ok || c.Kind == identity.User {
		return nil
	}
	names, there := r.self.in(req)
	if !there {
		return nil // a later message of a stream, which is about something else
	}
	if len(names) != 1 || names[0] != c.Name {
		return status.Errorf(codes.PermissionDenied, "%s: %s may only act for itself, and this is about %.100q", r.Name(), c.Peer, names)
	}
	return nil
}
