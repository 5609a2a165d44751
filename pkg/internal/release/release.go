// Package release lets a master tell the calls of this release and later ones from those of earlier releases, which say nothing of themselves.
package release

import (
	"context"
	"strconv"

	"google.golang.org/grpc/metadata"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// key names the store format whose defaults the caller expects. Followers of every release forward it.
const key = "vz-client-format"

// Announce marks the calls that are made with the returned context.
func Announce(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, key, strconv.Itoa(cluster.Format5))
}

// Announced tells whether an incoming call is marked.
func Announced(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, key)) > 0
}
