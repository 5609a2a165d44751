package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// Older clients read a container's parameters without those that they do not know, and send the rest back as the whole.

// refuseLostMaps refuses a bind mount without a map of IDs whose directory or mount point has had one: the guest's root would be the
// host's there. Any client can leave it out of a whole list.
func refuseLostMaps(ctx context.Context, was, next cluster.Spec) error {
	for _, b := range next.Binds {
		if b.IDRanges != "" || b.NoIDMap || slices.ContainsFunc(was.Binds, func(o cluster.Bind) bool {
			return o.Source == b.Source && o.MountPoint == b.MountPoint && o.IDRanges == ""
		}) {
			continue
		}
		for _, o := range was.Binds {
			if o.IDRanges != "" && o.IDRanges != "0" && (o.Source == b.Source || o.MountPoint == b.MountPoint) {
				return cmp.Or(refuseOldClient(ctx, "the idmap of "+o.Source), rpcerr.Refuse("the bind mount at %s has no ID map, so the node's root would be the "+
					"container's there, but %s has had idmap=%s; give that or 0 as its idmap (id_ranges in JSON)", b.MountPoint, o.Source, o.IDRanges))
			}
		}
	}
	return nil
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
