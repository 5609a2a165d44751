// Package telemetry tells monitoring systems how migrations went: a closed record becomes some observations for Prometheus and one trace
// for OpenTelemetry. What the cluster is like now is counted when somebody scrapes, and never otherwise.
package telemetry

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"github.com/vzcluster/vzcluster/internal/standing"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// View returns the records as this master has them, and whether it leads.
type View func() (st *store.State, leads bool)

// Exporter is what one master tells monitoring systems.
type Exporter struct {
	lis     net.Listener // nil: nobody can scrape
	metrics *metrics
	traces  *tracer // nil: there is no collector
}

// New returns the exporter of a master. listen is the HOST:PORT of its metrics; empty: it has none. view is asked at scrapes only, which
// begin with Run. Traces go where the OTEL_* variables of the environment say.
func New(master, listen string, view View) (*Exporter, error) {
	e := &Exporter{}
	if listen != "" {
		lis, err := net.Listen("tcp", listen)
		if err != nil {
			return nil, fmt.Errorf("metrics can't be served at %q: %w; give a HOST:PORT of this host that is free, as 127.0.0.1:7703", listen, err)
		}
		e.lis, e.metrics = lis, newMetrics(view)
	}
	var err error
	if e.traces, err = tracerFromEnv(master); err != nil {
		// These variables are often set for all services of a host: they must not keep a master from starting.
		slog.Warn("migrations are not traced", "err", err)
	}
	return e, nil
}

// Closed takes in a migration that this master has closed. It does not wait for anybody.
func (e *Exporter) Closed(m cluster.Migration) {
	if e.metrics != nil {
		e.metrics.observe(m)
	}
	if e.traces != nil {
		e.traces.record(m)
	}
}

// Run serves the metrics until ctx ends, and then sends the traces that are left. Nothing that goes wrong here ends a master.
func (e *Exporter) Run(ctx context.Context) {
	if e.lis != nil {
		e.metrics.registry.MustRegister(outlooks{func() []cluster.NodeOutlook { return standing.Read(ctx) }})
		slog.Info("metrics", "listen", e.lis.Addr())
		if err := serve(ctx, e.lis, e.metrics.handler()); err != nil {
			slog.Error("no more metrics until the next start", "err", err)
		}
	}
	<-ctx.Done()
	if e.traces != nil {
		e.traces.close()
	}
}
