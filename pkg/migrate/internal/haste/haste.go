// Package haste marks the transfers whose commit a frozen container waits for.
package haste

import "context"

type key struct{}

// With asks a receiver to leave as little as it can for the commit.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// In tells whether a context is from [With].
func In(ctx context.Context) bool { return ctx.Value(key{}) != nil }
