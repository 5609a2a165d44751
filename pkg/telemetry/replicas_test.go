package telemetry

import (
	"iter"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestReplicaMetrics(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(replicas{func() iter.Seq2[cluster.Container, *cluster.ReplicaStatus] {
		return func(yield func(cluster.Container, *cluster.ReplicaStatus) bool) {
			yield(cluster.Container{CTID: "101", Spec: cluster.Spec{Replica: "n2"}}, &cluster.ReplicaStatus{Age: time.Hour, Stale: true})
		}
	}})
	all, err := registry.Gather()
	got := map[string]float64{}
	for _, f := range all {
		got[strings.TrimPrefix(f.GetName(), "vzcluster_container_")] = f.Metric[0].Gauge.GetValue()
	}
	if want := (map[string]float64{"replica_age_seconds": 3600, "replica_stale": 1, "replica_ready": 0, "kept_copies": 0}); !maps.Equal(got, want) {
		t.Errorf("%v, %v; want %v", got, err, want)
	}
}
