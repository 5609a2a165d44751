// Package identity says who is at the other end of a connection. A [Peer] comes out of a verified certificate and nowhere else: no
// field of a request ever says who sent it.
package identity

import (
	"context"
	"fmt"
)

// Kind is what a certificate was issued for.
type Kind string

// The kinds. What a user may do is not in his certificate: his record at the masters says it, so that a change counts at once.
const (
	Master Kind = "master"
	Node   Kind = "node"
	User   Kind = "user"
)

// Peer is who a certificate was issued to.
type Peer struct {
	Cluster string // id of the cluster whose authority signed
	Kind    Kind
	Name    string // master id, node name or user name
	Serial  string // of the certificate, in hex
}

func (p Peer) String() string {
	if p == (Peer{}) {
		return "a caller without a certificate"
	}
	return fmt.Sprintf("%s %s", p.Kind, p.Name)
}

type peerKey struct{}

// NewContext returns a context that carries the peer of a call.
func NewContext(ctx context.Context, p Peer) context.Context {
	return context.WithValue(ctx, peerKey{}, p)
}

// FromContext returns the peer of a call. ok is false for a call that came without a certificate.
func FromContext(ctx context.Context) (p Peer, ok bool) {
	p, ok = ctx.Value(peerKey{}).(Peer)
	return p, ok
}
