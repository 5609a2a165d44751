package telemetry

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/internal/slots/slotstest"
)

func TestLimitsOfConnections(t *testing.T) {
	s := slotstest.Server(func(ctx context.Context, lis net.Listener) error { return serve(ctx, lis, http.NotFoundHandler()) })
	limittest.Try(t, "unknown connections from one address", func(t *testing.T, n int64) error { return s.Keeps(t, n, 1, nil) })
	limittest.Try(t, "unknown connections", func(t *testing.T, n int64) error { return s.Keeps(t, n, n, nil) })
	limittest.Measured(t, "time between two requests for metrics", s.Lasts(t, func(c net.Conn) { fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n") }))
}
