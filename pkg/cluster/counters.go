package cluster

// Counter accounts for one resource of a container, like a line of OpenVZ's user_beancounters.
type Counter struct {
	Held     uint64 `json:"held"`
	Peak     uint64 `json:"peak"`
	Limit    uint64 `json:"limit"`    // 0: none
	Failures uint64 `json:"failures"` // how often the limit was hit
	// Unenforced: the node cannot enforce the limit.
	Unenforced bool `json:"unenforced,omitempty"`
}

// Counters are a container's accounts since it was created.
type Counters struct {
	CPU        Counter `json:"cpus,omitzero"` // thousandths of a CPU
	Memory     Counter `json:"ram,omitzero"`
	Swap       Counter `json:"swap,omitzero"` // a limit of 0 allows none
	NumProc    Counter `json:"numproc,omitzero"`
	DiskSpace  Counter `json:"diskspace,omitzero"`
	DiskInodes Counter `json:"diskinodes,omitzero"`
	IOBytes    Counter `json:"iolimit,omitzero"`   // per second, in the busier direction
	IOOps      Counter `json:"iopslimit,omitzero"` // likewise

	OOMKills   uint64 `json:"oom_kills"`
	CPUNanos   uint64 `json:"cpu_ns"`
	ReadBytes  uint64 `json:"read_bytes"`
	WriteBytes uint64 `json:"write_bytes"`
	NetRxBytes uint64 `json:"net_rx_bytes"`
	NetTxBytes uint64 `json:"net_tx_bytes"`

	// IOPrioUnenforced: no I/O scheduler of the container's disk weighs cgroups.
	IOPrioUnenforced bool `json:"ioprio_unenforced,omitempty"`
	// RootReadOnly: the file system of the container's root or of a volume takes no writes. It is reported, and never stored.
	RootReadOnly bool `json:"root_read_only,omitempty"`
}

// NamedCounter is a counter with the name of its parameter.
type NamedCounter struct {
	Name string
	*Counter
}

// Resources lists the counters. Agents report them in this order, so add new ones at the end.
func (c *Counters) Resources() []NamedCounter {
	return []NamedCounter{{"cpus", &c.CPU}, {"ram", &c.Memory}, {"swap", &c.Swap}, {"numproc", &c.NumProc},
		{"diskspace", &c.DiskSpace}, {"diskinodes", &c.DiskInodes}, {"iolimit", &c.IOBytes}, {"iopslimit", &c.IOOps}}
}

// Totals lists the sums that only grow, likewise in the order of a report.
func (c *Counters) Totals() []*uint64 {
	return []*uint64{&c.OOMKills, &c.CPUNanos, &c.ReadBytes, &c.WriteBytes, &c.NetRxBytes, &c.NetTxBytes}
}

// After returns the counters of a node, c, added to those of earlier nodes. Either may be nil.
func (c *Counters) After(earlier *Counters) *Counters {
	if earlier == nil {
		return c
	}
	var sum Counters
	if c != nil {
		sum = *c
	}
	resources, totals := sum.Resources(), sum.Totals()
	for i, r := range earlier.Resources() {
		resources[i].Peak = max(resources[i].Peak, r.Peak)
		resources[i].Failures += r.Failures
	}
	for i, t := range earlier.Totals() {
		*totals[i] += *t
	}
	return &sum
}

// History returns what outlasts a move: peaks, failures and totals.
func (c *Counters) History() *Counters { return (*Counters)(nil).After(c) }
