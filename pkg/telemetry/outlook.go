package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/vzcluster/vzcluster/internal/standing"
)

var (
	notEmptiedDesc = prometheus.NewDesc("vzcluster_node_evacuation_stuck", "Containers that could not leave a node live. Only the leader has it.", []string{"node", "cause"}, nil)
	noFailoverDesc = prometheus.NewDesc("vzcluster_node_failover_stuck",
		"Containers with high availability that would stay down with a node. Only the leader has it.", []string{"node", "cause"}, nil)
)

// outlooks are those of the nodes that are online.
type outlooks struct{ list standing.Source }

// Describe implements prometheus.Collector.
func (outlooks) Describe(ch chan<- *prometheus.Desc) {
	ch <- notEmptiedDesc
	ch <- noFailoverDesc
}

// Collect implements prometheus.Collector.
func (x outlooks) Collect(ch chan<- prometheus.Metric) {
	for _, n := range x.list() {
		ch <- prometheus.MustNewConstMetric(notEmptiedDesc, prometheus.GaugeValue, float64(n.Evacuation.Stuck), n.Node, string(n.Evacuation.Cause))
		ch <- prometheus.MustNewConstMetric(noFailoverDesc, prometheus.GaugeValue, float64(n.Failover.Stuck), n.Node, string(n.Failover.Cause))
	}
}
