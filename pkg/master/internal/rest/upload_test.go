package rest

import (
	"context"
	"math"
	"net/http"
	"testing"
)

func TestKeepFree(t *testing.T) {
	ctx, stop := keepFree(t.Context(), t.TempDir(), math.MaxInt64)
	defer stop(nil)
	if ctx.Err() == nil || problemOf(context.Cause(ctx)).Status != http.StatusRequestEntityTooLarge {
		t.Errorf("an archive larger than the disk is taken: %v", context.Cause(ctx))
	}
}
