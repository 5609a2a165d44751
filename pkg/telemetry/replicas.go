package telemetry

import (
	"iter"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Replicas lists containers with the state of their replicas and kept copies.
type Replicas func() iter.Seq2[cluster.Container, *cluster.ReplicaStatus]

// ExportReplicas adds them to the metrics. Call it before Run.
func (e *Exporter) ExportReplicas(list Replicas) {
	if e.metrics != nil {
		e.metrics.registry.MustRegister(replicas{list})
	}
}

var (
	replicaAgeDesc   = containerDesc("replica_age_seconds", "Age of a container's replica. Absent if it is not complete, or the age is not known.")
	replicaReadyDesc = containerDesc("replica_ready", "1 if the replica is complete and its node reports, else 0.")
	replicaStaleDesc = containerDesc("replica_stale", "1 if the replica is older than its interval explains or than the container may lose, else 0.")
	roundBytesDesc   = containerDesc("replica_round_bytes", "File content that the last round sent.")
	roundFrozenDesc  = containerDesc("replica_round_frozen_seconds", "How long the last round froze the container.")
	keptDesc         = containerDesc("kept_copies", "Copies from before failovers that wait for an operator.")
)

type replicas struct{ list Replicas }

// Describe implements prometheus.Collector.
func (replicas) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{replicaAgeDesc, replicaReadyDesc, replicaStaleDesc, roundBytesDesc, roundFrozenDesc, keptDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (x replicas) Collect(ch chan<- prometheus.Metric) {
	number := map[bool]float64{true: 1}
	for c, r := range x.list() {
		send := func(d *prometheus.Desc, v float64) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, c.CTID, c.Name)
		}
		send(keptDesc, float64(len(r.Kept)))
		if c.Spec.Replica != "" || c.Replica.Temporary {
			send(replicaReadyDesc, number[r.Ready])
			send(replicaStaleDesc, number[r.Stale])
		}
		if r.Age > 0 {
			send(replicaAgeDesc, r.Age.Seconds())
		}
		if r.Rounds > 0 {
			send(roundBytesDesc, float64(r.Last.Bytes))
			send(roundFrozenDesc, r.Last.Pause.Seconds())
		}
	}
}
