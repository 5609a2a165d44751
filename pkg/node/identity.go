package node

import (
	"context"
	"encoding/json"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/enroll"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// learn takes over what the leader says of the cluster's certificates: whom to trust, who signs, and who was thrown out.
func (a *Agent) learn(i *vzpb.Identities) {
	if i == nil {
		return
	}
	id := a.cfg.Identity
	var revoked []cluster.Revocation
	if err := json.Unmarshal(i.RevokedJson, &revoked); err != nil {
		a.log.Error("list of removed members", "err", err)
	} else {
		id.Revoke(revoked)
	}
	id.Signer(i.Authority)
	if err := id.Trust([]byte(i.Trust)); err != nil {
		a.log.Warn("list of trusted CAs not applied yet", "err", err) // a renewal comes first
	}
}

// keepIdentity renews the certificate when it is time to.
func (a *Agent) keepIdentity(ctx context.Context) error {
	return enroll.Keep(ctx, a.cfg.Identity, a.masters, func(addr string) (vzpb.JoinClient, func(), error) {
		conn, err := a.cfg.Dial(addr, a.cfg.Identity.Client(identity.AnyMaster))
		if err != nil {
			return nil, nil, err
		}
		return vzpb.NewJoinClient(conn), func() { conn.Close() }, nil
	})
}
