package auth

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// onBehalfOf is the metadata in which a master says for whom it passes a call on: "KIND/NAME/SERIAL", or nothing for somebody without a
// certificate. From anybody else it counts for nothing.
const onBehalfOf = "vz-on-behalf-of"

// Caller is who wants something.
type Caller struct {
	identity.Peer
	Via  string       // the master that passed the call on; empty: the caller is at the other end of the connection
	Role cluster.Role // of a user, when the call was let in
}

type callerKey struct{}

// CallerOf returns who makes a call. ok is false for one without a certificate.
func CallerOf(ctx context.Context) (c Caller, ok bool) {
	if c, ok = ctx.Value(callerKey{}).(Caller); ok {
		return c, true
	}
	return originalCaller(ctx)
}

// originalCaller finds the caller out of the connection's certificate, and for a master out of what it says.
func originalCaller(ctx context.Context) (Caller, bool) {
	peer, ok := identity.FromContext(ctx)
	c := Caller{Peer: peer}
	md, _ := metadata.FromIncomingContext(ctx)
	said := md.Get(onBehalfOf)
	if !ok || peer.Kind != identity.Master || len(said) == 0 {
		return c, ok
	}
	if said[len(said)-1] == "" {
		return Caller{}, false
	}
	kind, rest, _ := strings.Cut(said[len(said)-1], "/")
	name, serial, _ := strings.Cut(rest, "/")
	return Caller{Peer: identity.Peer{Cluster: peer.Cluster, Kind: identity.Kind(kind), Name: name, Serial: serial}, Via: peer.Name}, true
}

// Forward adds to md, the metadata of a call that a master passes on, who made it. What the caller himself has put there is gone.
func Forward(ctx context.Context, md metadata.MD) {
	who := "" // without a certificate
	if c, ok := CallerOf(ctx); ok {
		who = string(c.Kind) + "/" + c.Name + "/" + c.Serial
	}
	md.Set(onBehalfOf, who)
}

// Require refuses a call whose user has a lesser role than least: for objects that need more than the method does. why says what is
// special about the object. A stream that has passed ends when its user loses that role.
func Require(ctx context.Context, least cluster.Role, why string) error {
	if t, ok := grantOf(ctx); ok {
		return t.require(least, why)
	}
	c, ok := CallerOf(ctx)
	if !ok {
		return anonymous("this call")
	}
	return c.lacks(least, why)
}

func (c Caller) lacks(least cluster.Role, why string) error {
	if c.Kind == identity.User && !c.Role.Includes(least) {
		return status.Errorf(codes.PermissionDenied, "%s: that needs the role %s, and user %s is %s; ask an admin to do it", why, least, c.Name, c.Role)
	}
	return nil
}

func anonymous(what string) error {
	return status.Errorf(codes.Unauthenticated, "%s came without a certificate of this cluster; use a context ('vzctl-cluster context list'), or ask an admin for one ('vzctl-cluster user add NAME')", what)
}
