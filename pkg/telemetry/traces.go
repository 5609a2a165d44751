package telemetry

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	// flushTimeout is how long the end of a master may be held up by spans that are not sent yet.
	flushTimeout = 2 * time.Second
	// complainEvery is how often it is logged that spans can't be sent.
	complainEvery = 10 * time.Minute
)

// tracer makes a trace of each migration and sends it in the background.
type tracer struct {
	provider *sdktrace.TracerProvider
	spans    trace.Tracer
}

func newTracer(to sdktrace.SpanExporter, who *resource.Resource) *tracer {
	// When the queue is full the batcher drops spans. It never waits.
	p := sdktrace.NewTracerProvider(sdktrace.WithBatcher(&patient{SpanExporter: to}), sdktrace.WithResource(who))
	return &tracer{provider: p, spans: p.Tracer("github.com/vzcluster/vzcluster/pkg/telemetry")}
}

// record makes the trace of a closed migration: one span for all of it, and below it one for each stage of each side. The times are those of
// the record, which the clocks of three hosts have measured.
func (t *tracer) record(m cluster.Migration) {
	ctx, root := t.spans.Start(context.Background(), "migration", trace.WithTimestamp(m.Created), trace.WithAttributes(
		attribute.String("vzcluster.migration", m.ID),
		attribute.String("vzcluster.ctid", m.CTID),
		attribute.String("vzcluster.source", m.Source),
		attribute.String("vzcluster.target", m.Target),
		attribute.Int64("vzcluster.epoch", int64(m.Epoch)),
		attribute.String("vzcluster.outcome", outcome(m)),
		attribute.String("vzcluster.way", way(m)),
		attribute.Float64("vzcluster.frozen_seconds", frozen(m).Seconds()),
		attribute.Int64("vzcluster.memory_lost_bytes", int64(m.Stats.MemoryLost)),
		attribute.String("vzcluster.reason", m.Reason)))
	t.recordStages(ctx, roleSource, m.Source, m.From.Stages)
	t.recordStages(ctx, roleTarget, m.Target, m.To.Stages)
	if outcome(m) != string(cluster.PhaseDone) && !m.Rehearsed() {
		root.SetStatus(codes.Error, m.Reason)
	}
	root.End(trace.WithTimestamp(m.Created.Add(duration(m))))
}

func (t *tracer) recordStages(ctx context.Context, role, node string, stages []cluster.StageTime) {
	for _, s := range stages {
		_, span := t.spans.Start(ctx, role+" "+s.Stage, trace.WithTimestamp(s.Start), trace.WithAttributes(
			attribute.String("vzcluster.role", role), attribute.String("vzcluster.node", node), attribute.String("vzcluster.stage", s.Stage)))
		span.End(trace.WithTimestamp(s.Start.Add(s.Duration)))
	}
}

// close sends what is left, if that goes quickly.
func (t *tracer) close() {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	if err := t.provider.Shutdown(ctx); err != nil {
		slog.Warn("the last traces may be lost", "err", err)
	}
}

// patient keeps the failures of an exporter to itself, but for one log line in a while. The batcher would log each.
type patient struct {
	sdktrace.SpanExporter
	lost int       // spans since the last line
	next time.Time // when the next line may come
}

// ExportSpans implements sdktrace.SpanExporter, which calls it from one goroutine at a time.
func (p *patient) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	err := p.SpanExporter.ExportSpans(ctx, spans)
	if err == nil {
		return nil
	}
	p.lost += len(spans)
	if now := time.Now(); !now.Before(p.next) {
		slog.Warn("traces could not be sent; the records of the migrations have the same data", "spans", p.lost, "err", err)
		p.lost, p.next = 0, now.Add(complainEvery)
	}
	return nil
}
