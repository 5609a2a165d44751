package telemetry

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// Upper bounds of the histograms' buckets, in seconds and bytes.
var (
	frozenBuckets   = []float64{.01, .025, .05, .1, .15, .2, .25, .3, .4, .5, .75, 1, 2.5, 5, 10, 30, 60} // fine where most moves are
	durationBuckets = []float64{.5, 1, 2.5, 5, 10, 30, 60, 120, 300, 600, 1800, 3600}
	stageBuckets    = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 600}
	bytesBuckets    = prometheus.ExponentialBuckets(64<<10, 4, 12) // to 256 GiB
)

// maxScrapes is how many scrapes are answered at a time; more are told to come back.
const maxScrapes = 4

// metrics are what Prometheus scrapes.
type metrics struct {
	registry   *prometheus.Registry
	migrations *prometheus.CounterVec
	frozen     *prometheus.HistogramVec
	duration   *prometheus.HistogramVec
	stage      *prometheus.HistogramVec
	bytes      *prometheus.HistogramVec
}

func newMetrics(view View) *metrics {
	reg := prometheus.NewRegistry()
	reg.MustRegister(records{view}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	auto := promauto.With(reg)
	histogram := func(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
		return auto.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
	}
	m := &metrics{
		registry: reg,
		migrations: auto.NewCounterVec(prometheus.CounterOpts{Name: "vzcluster_migrations_total",
			Help: "Migrations that this master has closed, by outcome and by the mode used."}, []string{"outcome", "way"}),
		frozen: histogram("vzcluster_migration_frozen_seconds",
			"Downtime of migrations: until they ran at the target, or at the source again.", frozenBuckets, "outcome"),
		duration: histogram("vzcluster_migration_duration_seconds",
			"How long migrations took, from the request until both nodes had cleaned up.", durationBuckets, "outcome"),
		stage: histogram("vzcluster_migration_stage_seconds",
			"How long each stage of a migration took. Some run beside each other.", stageBuckets, "role", "stage"),
		bytes: histogram("vzcluster_migration_bytes",
			"Bytes that one migration sent from node to node, by what they were.", bytesBuckets, "kind"),
	}
	// Counters that are there from the start: Prometheus sees no increase in one that begins at 1.
	for _, way := range ways {
		m.migrations.WithLabelValues(string(cluster.PhaseDone), way)
		m.migrations.WithLabelValues(string(cluster.PhaseFailed), way)
		m.migrations.WithLabelValues(outcomeLost, way)
	}
	return m
}

func (x *metrics) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(x.registry, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes}))
	return mux
}

// observe takes in a closed migration. What did not happen in it, or is not known, is not observed: a 0 would only make the others look better.
func (x *metrics) observe(m cluster.Migration) {
	x.migrations.WithLabelValues(outcome(m), way(m)).Inc()
	x.duration.WithLabelValues(outcome(m)).Observe(duration(m).Seconds())
	if d := frozen(m); d > 0 {
		x.frozen.WithLabelValues(outcome(m)).Observe(d.Seconds())
	}
	x.observeStages(roleSource, m.From.Stages)
	x.observeStages(roleTarget, m.To.Stages)
	for kind, n := range map[string]uint64{"rootfs": m.Stats.RootfsBytes, "memory": m.Stats.MemoryBytes, "images": m.Stats.ImageBytes} {
		if n > 0 {
			x.bytes.WithLabelValues(kind).Observe(float64(n))
		}
	}
}

func (x *metrics) observeStages(role string, stages []cluster.StageTime) {
	for _, s := range stages {
		stage := s.Stage
		if !migrate.KnownStage(stage) {
			stage = "other" // each name is kept for ever, so an agent may not make them up
		}
		x.stage.WithLabelValues(role, stage).Observe(max(0, s.Duration.Seconds()))
	}
}
