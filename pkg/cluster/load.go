package cluster

import (
	"slices"
	"time"
)

// Load is what a container or a host really uses: the 95th percentile over some minutes, in absolute amounts. It lives in the leader's
// memory only.
type Load struct {
	CPUMilli    uint64  `json:"cpu_milli"` // thousandths of a CPU
	MemoryBytes uint64  `json:"memory_bytes"`
	DiskBps     uint64  `json:"disk_bps"`           // bytes read and written per second
	NetBps      uint64  `json:"net_bps"`            // bytes per second, both directions
	DirtyBps    uint64  `json:"dirty_bps"`          // bytes of memory written to per second; 0: not known
	Pressure    float64 `json:"pressure,omitempty"` // of a host: share of the time in which some task waited for a CPU, 0 to 1 (PSI)
}

// Prediction is what a migration is expected to cost, made when it is planned and kept beside what it did cost.
type Prediction struct {
	Frozen   time.Duration `json:"frozen"`
	Duration time.Duration `json:"duration"`
	Bytes    uint64        `json:"bytes"`
	// Base is the part of Frozen that does not depend on what is written to memory.
	Base time.Duration `json:"base,omitempty"`
	// Factor is what past migrations have multiplied the formula's result by.
	Factor float64 `json:"factor"`
	// Margin is how many times as long as expected the freeze may take: nine of ten take less. 0: 1.
	Margin float64 `json:"margin,omitempty"`
	// Guess: no migration has told yet how fast this cluster is.
	Guess bool `json:"guess,omitempty"`
	// Ways are what each way of moving it live would cost, the safest first.
	Ways []WayCost `json:"ways,omitempty"`
	// Twins is for a stand-by restore; Base, Factor and Margin are those of a move without. Stored from [Format6] on.
	Twins TwinsPrediction `json:"twins,omitzero"`
}

// TwinsPrediction is what past migrations say of a stand-by restore.
type TwinsPrediction struct {
	// Likely: the source is expected to make twins, and [Prediction.Frozen] counts with them.
	Likely bool `json:"likely,omitempty"`
	// Misfits: the container's last moves that began with twins have ended without.
	Misfits bool `json:"misfits,omitempty"`
	// Factor and Margin are those of [Prediction] for a freeze with twins. 0: no move has had any, and those hold.
	Factor float64 `json:"factor,omitempty"`
	Margin float64 `json:"margin,omitempty"`
}

// WayCost is what one way of moving a container, which is a mode, is expected to cost.
type WayCost struct {
	Way      string        `json:"way"`
	Frozen   time.Duration `json:"frozen"`
	Duration time.Duration `json:"duration"` // until nothing is at the source any more
}

// Of is what a way is expected to cost; ok is false if that is not known.
func (p Prediction) Of(way string) (c WayCost, ok bool) {
	i := slices.IndexFunc(p.Ways, func(c WayCost) bool { return c.Way == way })
	if i < 0 {
		return c, false
	}
	return p.Ways[i], true
}

// Worst is how long a freeze may take of which so much is expected.
func (p Prediction) Worst(expected time.Duration) time.Duration {
	return time.Duration(float64(expected) * max(1, p.Margin))
}

// HostUsage is what a whole host uses, containers and everything else. Times and bytes count from its boot.
type HostUsage struct {
	CPUNanos     uint64 `json:"cpu_ns"`
	MemoryBytes  uint64 `json:"memory_bytes"` // not available for new work
	NetBytes     uint64 `json:"net_bytes"`
	DiskBytes    uint64 `json:"disk_bytes"`
	CPUWaitNanos uint64 `json:"cpu_wait_ns"` // in which some task waited for a CPU (PSI); 0: not counted

	// The rest is as it is now, and 0 if it is not known.
	MemoryTotal uint64 `json:"memory_total_bytes,omitempty"`
	// MemoryPressure is the share of the last half minute in which some task waited for memory while the host itself was short of it.
	MemoryPressure float64 `json:"memory_pressure,omitempty"`
	// The bytes per second at which its busiest disk, or its busiest link, would be saturated by the present kind of work.
	DiskCapacity uint64 `json:"disk_capacity_bps,omitempty"`
	NetCapacity  uint64 `json:"net_capacity_bps,omitempty"`
}
