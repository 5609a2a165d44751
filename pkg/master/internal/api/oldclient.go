package api

import (
	"cmp"
	"context"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// Older clients read a container's parameters without those that they do not know, and send the rest back as the whole.

// refuseLostMaps refuses a bind mount that has lost its map of IDs. Any client can leave it out of a whole list.
func refuseLostMaps(ctx context.Context, was, next cluster.Spec) error {
	before, err := next.LostIDMap(was)
	if err == nil {
		return nil
	}
	return cmp.Or(refuseOldClient(ctx, "the idmap of "+before.Source), rpcerr.Refuse("%v", err))
}

// refuseLosses refuses a copy of a container that lacks what such a client does not know.
func refuseLosses(ctx context.Context, was, next cluster.Spec) error {
	for _, p := range cluster.Params() {
		if p.Format >= cluster.Format6 && p.IsSet(&was) && !p.IsSet(&next) {
			return cmp.Or(refuseOldClient(ctx, "--"+p.Flag), refuseLostMaps(ctx, was, next))
		}
	}
	return refuseLostMaps(ctx, was, next)
}

func refuseOldClient(ctx context.Context, what string) error {
	if release.Announced(ctx) {
		return nil
	}
	return rpcerr.Refuse("this client does not know %s, which would be lost; upgrade it", what)
}
