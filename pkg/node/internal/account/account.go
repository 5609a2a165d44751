// Package account turns readings of a container's cgroups into counters that outlast the cgroups and the agent.
package account

import (
	"encoding/json"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
)

const (
	rateWindow   = 900 * time.Millisecond // the shortest over which a rate is taken
	saveInterval = time.Minute
)

// Reading is what the kernel says of a running container, since its start on this host.
type Reading struct {
	cluster.Usage
	Run                               int // [Account.Run] before it was taken
	Throttled, PeakPids, RefusedForks uint64

	Memory cgstat.MemoryEvents
	IO     cgstat.DiskIO
}

// Account has the counters of one container on one host.
type Account struct {
	mu    sync.Mutex
	file  string
	state state
	saved state
	next  time.Time // of saving
	run   int

	window   Reading // at the beginning of the present window for rates
	windowAt time.Time
	rates    [3]uint64 // CPU, bytes, operations
}

// state is what is saved. A next agent adds whatever the kernel has counted beyond Kernel, so nothing of that is lost in between.
type state struct {
	History cluster.Counters `json:"history"`
	Kernel  [10]uint64       `json:"kernel"`
	Full    [2]bool          `json:"full"` // disk space and inodes
}

// Open reads the counters from file, or starts at zero if that cannot be read.
func Open(file string) *Account {
	a := &Account{file: file}
	if b, err := os.ReadFile(file); err == nil && json.Unmarshal(b, &a.saved) == nil {
		a.state = a.saved
	}
	return a
}

// Run names the present run of the container. A reading that Stop has overtaken would be counted twice.
func (a *Account) Run() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.run
}

// Update takes a reading, nil for a stopped container, and returns the counters. c has the limits and the use of the disk.
func (a *Account) Update(c cluster.Counters, r *Reading, now time.Time) *cluster.Counters {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := &a.state.History
	if r != nil && r.Run == a.run {
		a.add(r)
		a.takeRates(&c, r, now)
		c.CPU.Held, c.IOBytes.Held, c.IOOps.Held = a.rates[0], a.rates[1], a.rates[2]
		c.Memory.Held, c.Swap.Held, c.NumProc.Held = r.MemoryBytes, r.Memory.Swap, r.Pids
	}
	// The kernel does not count refused writes, so each time that the disk is found to have filled up is one failure.
	for i, full := range [2]bool{reached(c.DiskSpace, 50), reached(c.DiskInodes, c.DiskInodes.Limit+1)} {
		if full && !a.state.Full[i] {
			[]*cluster.Counter{&h.DiskSpace, &h.DiskInodes}[i].Failures++
			a.next = now
		}
		a.state.Full[i] = full
	}
	history := h.Resources()
	for i, r := range c.Resources() {
		history[i].Peak = max(history[i].Peak, r.Held)
	}
	if !now.Before(a.next) {
		a.next = now.Add(saveInterval)
		a.save()
	}
	return c.After(h)
}

// reached tells whether at most one part in so many of an enforced limit is left.
func reached(c cluster.Counter, parts uint64) bool {
	return c.Limit > 0 && !c.Unenforced && c.Held >= c.Limit-c.Limit/parts
}

// add adds what the kernel has counted since the last reading. A count that has fallen could not be read.
func (a *Account) add(r *Reading) {
	h := &a.state.History
	for i, c := range [len(a.state.Kernel)]struct {
		total *uint64
		count uint64
	}{
		{&h.CPU.Failures, r.Throttled}, {&h.Memory.Failures, r.Memory.Failures}, {&h.Swap.Failures, r.Memory.SwapFailures},
		{&h.NumProc.Failures, r.RefusedForks}, {&h.OOMKills, r.Memory.OOMKills}, {&h.CPUNanos, r.CPUNanos},
		{&h.ReadBytes, r.IO.ReadBytes}, {&h.WriteBytes, r.IO.WriteBytes}, {&h.NetRxBytes, r.NetRxBytes}, {&h.NetTxBytes, r.NetTxBytes},
	} {
		if last := &a.state.Kernel[i]; c.count > *last {
			*c.total += c.count - *last
			*last = c.count
		}
	}
	h.Memory.Peak, h.NumProc.Peak = max(h.Memory.Peak, r.Memory.Peak), max(h.NumProc.Peak, r.PeakPids)
}

// takeRates ends the window if it is long enough. The kernel does not count delayed I/O, so each second at the limit is one failure.
func (a *Account) takeRates(c *cluster.Counters, r *Reading, now time.Time) {
	took, old := now.Sub(a.windowAt), a.window
	if took < rateWindow {
		return
	}
	first := a.windowAt.IsZero()
	if a.window, a.windowAt = *r, now; first {
		return
	}
	rate := func(before, after uint64) uint64 { return uint64(float64(after-min(before, after)) / took.Seconds()) }
	a.rates = [3]uint64{
		rate(old.CPUNanos, r.CPUNanos) / 1e6,
		max(rate(old.IO.ReadBytes, r.IO.ReadBytes), rate(old.IO.WriteBytes, r.IO.WriteBytes)),
		max(rate(old.IO.Reads, r.IO.Reads), rate(old.IO.Writes, r.IO.Writes)),
	}
	c.IOBytes.Held, c.IOOps.Held = a.rates[1], a.rates[2]
	seconds := uint64(took.Round(time.Second) / time.Second)
	if reached(c.IOBytes, 5) {
		a.state.History.IOBytes.Failures += seconds
	}
	if reached(c.IOOps, 5) {
		a.state.History.IOOps.Failures += seconds
	}
}

// Stop takes the last reading of a run, if there is one. The kernel's counts begin at zero afterwards.
func (a *Account) Stop(last *Reading) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if last != nil {
		a.add(last)
	}
	a.run++
	a.state.Kernel, a.windowAt, a.rates = [10]uint64{}, time.Time{}, [3]uint64{}
	a.save()
}

// Close keeps late readings from writing the file again.
func (a *Account) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.file = ""
}

// save does not sync, and fails silently: counters are not worth a container's time, nor its stop on a full disk.
func (a *Account) save() {
	if a.state == a.saved || a.file == "" {
		return
	}
	b, _ := json.Marshal(a.state) // only numbers
	if os.MkdirAll(filepath.Dir(a.file), 0o750) == nil && os.WriteFile(a.file+".tmp", b, 0o600) == nil && os.Rename(a.file+".tmp", a.file) == nil {
		a.saved = a.state
	}
}
