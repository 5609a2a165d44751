package api

import (
	"context"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// Older clients read a container's parameters without those that they do not know, and send the rest back as the whole.

// refuseLostMaps refuses a bind mount that such a client has sent without its map of IDs: the guest's root would be the host's there.
func refuseLostMaps(ctx context.Context, was, next cluster.Spec) error {
	for _, b := range was.Binds {
		lost := func(o cluster.Bind) bool { return o.Source == b.Source && o.IDRanges == "" && !o.NoIDMap }
		if b.IDRanges != "" && slices.ContainsFunc(next.Binds, lost) && !slices.ContainsFunc(was.Binds, lost) {
			return refuseOldClient(ctx, "the idmap of "+b.Source)
		}
	}
	return nil
}

// refuseLosses refuses a copy of a container that lacks what such a client does not know.
func refuseLosses(ctx context.Context, was, next cluster.Spec) error {
	for _, p := range cluster.Params() {
		if p.Format >= cluster.Format6 && p.IsSet(&was) && !p.IsSet(&next) {
			return refuseOldClient(ctx, "--"+p.Flag)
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
