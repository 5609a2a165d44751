package telemetry

import (
	"context"
	"net"
	"net/http"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/internal/slots/slotstest"
)

func TestConnectionsOfOneSourceAreLimited(t *testing.T) {
	held := slotstest.Held(t, 300, func(ctx context.Context, lis net.Listener) error { return serve(ctx, lis, http.NotFoundHandler()) })
	if held != 128 {
		t.Errorf("it keeps %d", held)
	}
}
