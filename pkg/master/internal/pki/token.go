package pki

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// RedeemToken uses a token up for a host, and returns the host's enrolment number. What is wrong with a token is only told to somebody who has it.
func RedeemToken(tx *store.Tx, r *vzpb.EnrollRequest, now time.Time) (uint64, error) {
	t, known := tx.Tokens().Get(r.Token)
	if !identity.SecretMatches(r.Secret, t.Hash) || !known {
		return 0, rpcerr.Denied("this join token is not known here: it is of another cluster, was deleted, or expired long ago")
	}
	sum := sha256.Sum256(r.Csr)
	request := hex.EncodeToString(sum[:])
	revoked, removed := tx.Revocations().Get(cluster.RevocationID(t.Kind, t.UsedBy))
	switch {
	case t.Kind != r.Kind:
		return 0, rpcerr.Denied("this join token is for a %s, not for a %s", t.Kind, record.ClipText(r.Kind))
	case t.Name != "" && t.Name != r.Name:
		return 0, rpcerr.Denied("this join token is for %s %s only, not for %s", t.Kind, t.Name, r.Name)
	case !t.Used.IsZero() && t.Request == request && t.UsedBy == r.Name && (!removed || t.Enrolment > revoked.Upto):
		return t.Enrolment, nil // the answer was lost on its way
	case !t.Used.IsZero():
		return 0, rpcerr.Denied("this join token was used already, by %s %s at %s; create another one", t.Kind, t.UsedBy, t.Used.Format(time.RFC3339))
	case !now.Before(t.Expires):
		return 0, rpcerr.Denied("this join token expired at %s; create another one", t.Expires.Format(time.RFC3339))
	}
	number := tx.Next(enrolments)
	taken := false
	switch identity.Kind(t.Kind) {
	case identity.Node:
		if _, taken = tx.Nodes().Get(r.Name); !taken {
			tx.Nodes().Put(cluster.Node{Name: r.Name, State: cluster.NodeOffline, Created: now, Changed: now})
		}
	case identity.Master:
		tx.Raise(enrolledPrefix+r.Name, number)
		m, known := tx.Masters().Get(r.Name)
		// One that keeps the log may have been added before its host came: then no start of it was ever admitted.
		taken = known && (m.Instance != "" || m.RaftAddr == "")
	}
	if taken && t.Name == "" {
		return 0, rpcerr.Denied("there is a %s %s already: if this is that host and it has lost its identity, create a join token for its name (--name %s)", t.Kind, r.Name, r.Name)
	}
	if taken {
		// Whoever has its old identity is not the one that it is now.
		tx.Revocations().Put(cluster.Revocation{Kind: t.Kind, Name: r.Name, Upto: number - 1, At: now})
	}
	t.Used, t.UsedBy, t.Request, t.Enrolment = now, r.Name, request, number
	tx.Tokens().Put(t)
	return number, nil
}
