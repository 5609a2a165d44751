package api

import (
	"context"
	"regexp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// throttles returns [cluster.Migration.Throttle] for a request. Programs before format 5 send false as unset, also masters that forward it.
func throttles(ctx context.Context, st *store.State, r *vzpb.MigrateRequest) bool {
	if r.Throttle != nil {
		return *r.Throttle
	}
	return st.FormatInForce() >= cluster.Format5 && !beforeFormat5(ctx, r)
}

// clientKey matches the operation keys that pkg/client makes up. Those of the CLI are UUIDs.
var clientKey = regexp.MustCompile(`^[A-Z2-7]{26}$`)

// beforeFormat5 tells whether a request may be from the CLI of an earlier format, which always names a mode. The first pkg/client does not
// announce itself either, but its keys give it away.
func beforeFormat5(ctx context.Context, r *vzpb.MigrateRequest) bool {
	return r.Mode != "" && !release.Announced(ctx) && !clientKey.MatchString(r.OpKey)
}
