// Package haste marks work that decides how long a container is frozen.
package haste

import "context"

type key struct{}

// With tells a tracker that the container is frozen, and a receiver that it will be during the commit.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// In tells whether a context is from [With].
func In(ctx context.Context) bool { return ctx.Value(key{}) != nil }
