// Package standing takes the leader's standing answer to the exporter of metrics, past released interfaces: both run under one context.
package standing

import (
	"context"
	"sync/atomic"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

type key struct{}

// Source returns the outlook of each node; none if this master does not lead.
type Source func() []cluster.NodeOutlook

// With returns a context through which a source can be passed.
func With(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, &atomic.Pointer[Source]{})
}

// Offer sets the source, if ctx is from [With].
func Offer(ctx context.Context, s Source) {
	if p, ok := ctx.Value(key{}).(*atomic.Pointer[Source]); ok {
		p.Store(&s)
	}
}

// Read asks the source, if there is one.
func Read(ctx context.Context) []cluster.NodeOutlook {
	if p, ok := ctx.Value(key{}).(*atomic.Pointer[Source]); ok && p.Load() != nil {
		return (*p.Load())()
	}
	return nil
}
