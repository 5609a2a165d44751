package scheduler

import (
	"cmp"
	"math"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// CostModel predicts a live migration (iterative pre-copy) and weighs it against what a plan gains. Zero fields take the values of
// [DefaultCost].
type CostModel struct {
	Rate       float64       // bytes per second that one migration gets
	Fixed      time.Duration // freeze, dump, restore and network of an empty container
	PerProcess time.Duration // on top for each process
	Rest       time.Duration // pre-copy stops when what is left takes no longer
	Rounds     int           // and after so many rounds
	// Correct multiplies the fixed work of a container: observed / predicted of its last migrations. nil: 1.
	Correct func(container string) float64
	// Work is what the source of a container's last migration has found in it. nil or zero: only its processes count.
	Work func(container string) cluster.FreezeWork
	// Dirty is how many bytes per second a container wrote to when it was moved last, for one of which nothing newer is known. nil: 0.
	Dirty func(container string) float64
	// Horizon is how long the present load is expected to last; a plan must gain more over it than it costs. 0: a plan costs nothing.
	Horizon time.Duration
	// PerFrozen and PerByte are costs in score-seconds: one second in which a container stands still, and a byte moved.
	PerFrozen, PerByte float64
}

// DefaultCost has the constants for CRIU 4 on a 10 Gbit/s link. The leader replaces them by what it observes.
var DefaultCost = CostModel{Rate: 600e6, Fixed: 30 * time.Millisecond, PerProcess: 3 * time.Millisecond, Rest: 4 * time.Millisecond, Rounds: 8,
	PerFrozen: 0.5, PerByte: 1e-11}

func (m CostModel) withDefaults() CostModel {
	d := DefaultCost
	set := func(v *float64, def float64) {
		if *v <= 0 {
			*v = def
		}
	}
	span := func(v *time.Duration, def time.Duration) {
		if *v <= 0 {
			*v = def
		}
	}
	set(&m.Rate, d.Rate)
	set(&m.PerFrozen, d.PerFrozen)
	set(&m.PerByte, d.PerByte)
	span(&m.Fixed, d.Fixed)
	span(&m.PerProcess, d.PerProcess)
	span(&m.Rest, d.Rest)
	if m.Rounds <= 0 {
		m.Rounds = d.Rounds
	}
	return m
}

// Predict says what moving c live costs. Rounds of pre-copy send what was written to since the round before:
//
//	left(0) = memory, t(k) = left(k)/rate, left(k+1) = min(memory, dirty t(k))
//
// until the rest is small, a round doesn't shrink it, or there were too many. Frozen = factor * fixed work + left(K)/rate.
func (m CostModel) Predict(c Container) Cost {
	m = m.withDefaults()
	memory := memoryOf(c)
	dirty := c.Dirty
	if dirty == 0 && m.Dirty != nil {
		dirty = m.Dirty(c.ID)
	}
	left, seconds, sent := memory, 0.0, 0.0
	for range m.Rounds {
		t := left / m.Rate
		if t <= m.Rest.Seconds() {
			break
		}
		seconds, sent = seconds+t, sent+left
		next := min(memory, dirty*t)
		if next >= left {
			break
		}
		left = next
	}
	factor := m.factor(c)
	base := m.work(c, factor)
	frozen := base + left/m.Rate
	return Cost{Frozen: duration(frozen), Duration: duration(seconds + frozen), Bytes: uint64(sent + left), Base: duration(base), Factor: factor}
}

// maxBulkFactor bounds the factor for work on memory: it is learned from short freezes, which many small steps dominate.
const maxBulkFactor = 2

// work is the fixed work of a freeze in seconds. What a source has found grows and shrinks with the number of tasks since.
func (m CostModel) work(c Container, factor float64) float64 {
	byTasks := func(n uint64) float64 { return m.Fixed.Seconds() + float64(n)*m.PerProcess.Seconds() }
	if m.Work != nil {
		if w := m.Work(c.ID); w.State > 0 {
			return factor*w.State.Seconds()*byTasks(cmp.Or(c.Processes, w.Tasks))/byTasks(w.Tasks) + min(factor, maxBulkFactor)*w.Memory.Seconds()
		}
	}
	return factor * byTasks(c.Processes)
}

// memoryOf is what has to go over, in bytes.
func memoryOf(c Container) float64 {
	if c.Load.Memory < 1<<20 {
		return float64(c.Need.MemoryBytes) // not measured: all that it may have
	}
	return c.Load.Memory
}

func (m CostModel) factor(c Container) float64 {
	if m.Correct != nil {
		if f := m.Correct(c.ID); f > 0 {
			return f
		}
	}
	return 1
}

// Ways says what each way of moving c live costs, the safest first, with p from [CostModel.Predict]. Pre-copy and stop-and-copy need nothing of the source once
// the container runs at the target; a post-copy does until everything is there, but leaves no memory to the freeze.
func (m CostModel) Ways(c Container, p Cost) []cluster.WayCost {
	all := duration(min(max(m.factor(c), 1), maxBulkFactor) * memoryOf(c) / m.withDefaults().Rate)
	return []cluster.WayCost{
		{Way: cluster.ModePreCopy, Frozen: p.Frozen, Duration: p.Duration},
		{Way: cluster.ModeStopCopy, Frozen: p.Base + all, Duration: p.Base + all},
		{Way: cluster.ModePostCopy, Frozen: p.Base, Duration: max(p.Duration, p.Base+all)},
	}
}

func duration(seconds float64) time.Duration {
	return time.Duration(min(seconds, math.MaxInt64/2e9) * 1e9)
}

// price of a migration in score-seconds.
func (m CostModel) price(c Cost) float64 {
	return m.PerFrozen*c.Frozen.Seconds() + m.PerByte*float64(c.Bytes)
}
