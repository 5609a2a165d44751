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

// cliKey matches the operation keys that the CLI makes up. It numbers those of a list of containers.
var cliKey = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(\.[0-9]+)?$`)

// beforeFormat5 tells whether a request looks like one from the CLI of an earlier format, which always names a mode. The first pkg/client does
// not announce itself either, but it makes up other keys.
func beforeFormat5(ctx context.Context, r *vzpb.MigrateRequest) bool {
	return r.Mode != "" && !release.Announced(ctx) && cliKey.MatchString(r.OpKey)
}
