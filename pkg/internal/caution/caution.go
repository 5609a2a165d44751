// Package caution takes the warning of a container's check to whoever has asked for it, past released interfaces that return only blockers.
package caution

import (
	"context"
	"sync/atomic"
)

type key struct{}

// Listen returns a context for a check, and a function that returns the last warning that was given under it.
func Listen(ctx context.Context) (_ context.Context, heard func() string) {
	var last atomic.Value
	last.Store("")
	return context.WithValue(ctx, key{}, &last), func() string { return last.Load().(string) }
}

// Give passes on what find returns, and calls it only if somebody listens.
func Give(ctx context.Context, find func() (string, error)) error {
	last, ok := ctx.Value(key{}).(*atomic.Value)
	if !ok {
		return nil
	}
	text, err := find()
	if err == nil && text != "" {
		last.Store(text)
	}
	return err
}
