package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

var (
	leaderDesc     = prometheus.NewDesc("vzcluster_master_is_leader", "1 if this master leads, else 0.", nil, nil)
	nodesDesc      = prometheus.NewDesc("vzcluster_nodes", "Nodes by state. Only the leader has it.", []string{"state"}, nil)
	containersDesc = prometheus.NewDesc("vzcluster_containers", "Containers by state. Only the leader has it.", []string{"state"}, nil)
	openDesc       = prometheus.NewDesc("vzcluster_open_migrations", "Migrations that are not closed, by phase. Only the leader has it.", []string{"phase"}, nil)
)

// records counts what is in the cluster's records, at each scrape. Only the leader does: the others' records may be old, and sums over all
// masters come out right.
type records struct{ view View }

// Describe implements prometheus.Collector.
func (records) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{leaderDesc, nodesDesc, containersDesc, openDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (r records) Collect(ch chan<- prometheus.Metric) {
	st, leads := r.view()
	if !leads {
		ch <- prometheus.MustNewConstMetric(leaderDesc, prometheus.GaugeValue, 0)
		return
	}
	ch <- prometheus.MustNewConstMetric(leaderDesc, prometheus.GaugeValue, 1)
	count(ch, nodesDesc, st.Nodes(), func(n *cluster.Node) cluster.NodeState { return n.State },
		cluster.NodeOnline, cluster.NodeUnknown, cluster.NodeOffline)
	nodes := map[string]cluster.NodeState{}
	for n := range st.Nodes().Values() {
		nodes[n.Name] = n.State
	}
	count(ch, containersDesc, st.Containers(), func(c *cluster.Container) cluster.ContainerState { return c.Status(nodes[c.Node]) },
		cluster.ContainerCreating, cluster.ContainerStopped, cluster.ContainerRunning, cluster.ContainerDestroying, cluster.ContainerFailed, cluster.ContainerUnknown)
	count(ch, openDesc, st.Migrations(), openPhase,
		cluster.PhasePending, cluster.PhasePrepare, cluster.PhaseCopy, cluster.PhaseSwitch, cluster.PhaseCommitted, cluster.PhaseDone, cluster.PhaseAborting)
}

// openPhase is the phase of a migration that is not closed, else none.
func openPhase(m *cluster.Migration) cluster.Phase {
	if m.Closed {
		return ""
	}
	return m.Phase
}

// count sends how many records are in each state; those without one are left out. The states in all are sent even if nothing is in them: an
// alert has to see the difference between none and unknown.
func count[T any, S ~string](ch chan<- prometheus.Metric, desc *prometheus.Desc, t store.Table[T], state func(*T) S, all ...S) {
	counts := map[S]int{}
	for _, s := range all {
		counts[s] = 0
	}
	for range t.Where(func(r *T) bool { counts[state(r)]++; return false }) { // keeps none, so none is copied
	}
	delete(counts, "")
	for s, n := range counts {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), string(s))
	}
}
