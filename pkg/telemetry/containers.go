package telemetry

import (
	"iter"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Counters lists containers with their counters.
type Counters func() iter.Seq2[cluster.Container, *cluster.Counters]

// ExportCounters adds the containers' counters to the metrics. Call it before Run.
func (e *Exporter) ExportCounters(list Counters) {
	if e.metrics != nil {
		e.metrics.registry.MustRegister(containers{list})
	}
}

// Only the info series names the node: the others have to continue across a migration.
func containerDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("vzcluster_container_"+name, help, append([]string{"ctid", "name"}, labels...), nil)
}

var (
	infoDesc     = containerDesc("info", "Where and how a container is kept; always 1.", "node", "layout")
	heldDesc     = containerDesc("resource_held", "What a container uses now: CPUs, bytes, processes and threads, inodes, or bytes and operations per second.", "resource")
	peakDesc     = containerDesc("resource_peak", "The most that a container has used.", "resource")
	limitDesc    = containerDesc("resource_limit", "What a container may use. Absent without a limit.", "resource")
	failuresDesc = containerDesc("resource_failures_total", "How often a container has hit a limit.", "resource")
	oomDesc      = containerDesc("oom_kills_total", "Processes that the kernel has killed for lack of memory.")
	crashesDesc  = containerDesc("crashes_total", "How often its init was killed, or exited with a status other than 0.")
	restartsDesc = containerDesc("restarts_total", "How often its restart policy has started it.")
	cpuDesc      = containerDesc("cpu_seconds_total", "CPU time used.")
	diskDesc     = containerDesc("disk_bytes_total", "Bytes read from and written to a container's disk.", "direction")
	networkDesc  = containerDesc("network_bytes_total", "Bytes received and sent.", "direction")
)

type containers struct{ list Counters }

// Describe implements prometheus.Collector.
func (containers) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{infoDesc, heldDesc, peakDesc, limitDesc, failuresDesc, oomDesc, crashesDesc, restartsDesc, cpuDesc, diskDesc, networkDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (x containers) Collect(ch chan<- prometheus.Metric) {
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	for ct, c := range x.list() {
		send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, kind, v, append([]string{ct.CTID, ct.Name}, labels...)...)
		}
		send(infoDesc, gauge, 1, ct.Node, string(ct.Spec.Layout.OrDir()))
		for _, r := range c.Resources() {
			unit := 1.0
			if r.Counter == &c.CPU {
				unit = 1000
			}
			send(heldDesc, gauge, float64(r.Held)/unit, r.Name)
			send(peakDesc, gauge, float64(r.Peak)/unit, r.Name)
			send(failuresDesc, counter, float64(r.Failures), r.Name)
			if r.Limit > 0 {
				send(limitDesc, gauge, float64(r.Limit)/unit, r.Name)
			}
		}
		send(oomDesc, counter, float64(c.OOMKills))
		send(crashesDesc, counter, float64(ct.Restarts.Crashes))
		send(restartsDesc, counter, float64(ct.Restarts.Total))
		send(cpuDesc, counter, float64(c.CPUNanos)/1e9)
		send(diskDesc, counter, float64(c.ReadBytes), "read")
		send(diskDesc, counter, float64(c.WriteBytes), "write")
		send(networkDesc, counter, float64(c.NetRxBytes), "receive")
		send(networkDesc, counter, float64(c.NetTxBytes), "transmit")
	}
}
