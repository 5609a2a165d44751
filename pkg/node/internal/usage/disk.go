package usage

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

const (
	diskInterval = 30 * time.Second // between two walks of one root
	diskIdle     = 10 * time.Minute // the same while its container is stopped or idle
	diskShare    = 400              // all walks together take at most one part in so many of a CPU
	diskSpare    = 3 * time.Second  // before the first walk after a move
)

// diskMeter remembers what the roots occupy.
type diskMeter struct {
	mu sync.Mutex
	m  map[string]diskFigure

	pausedUntil atomic.Pointer[time.Time]
}

type diskFigure struct {
	bytes, inodes uint64
	stopped       bool   // the container was when the walk began
	cpu           uint64 // the container's CPU time then
	at            time.Time
	next          time.Time     // when it is looked at again
	cost          time.Duration // CPU time of the last walk
}

const never = 1000 * time.Hour

// usage returns what was last found, and looks again in the background when that is old: a large root, or shared storage, may not answer for long.
func (d *diskMeter) usage(ctid, root string, stopped bool, cpu uint64) diskFigure {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, start := d.m[ctid], time.Now()
	if f.stopped && !stopped && start.Sub(f.at) < diskInterval && f.next.Sub(start) < never/2 { // it was walked just before its start
		f.stopped = false
		d.put(ctid, f)
	}
	idle := cpu-f.cpu < uint64(idleCPU) && start.Sub(f.at) < diskIdle
	if walking := f.next.Sub(start) > never/2; walking || (idle || start.Before(f.next)) && f.stopped == stopped {
		return f
	}
	next := f
	next.cpu, next.at = cpu, start
	next.stopped, next.next = stopped, start.Add(never) // nobody else walks it meanwhile
	d.put(ctid, next)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		before := threadCPU()
		if u, err := fstree.MeasureDir(pausing{context.Background(), d}, root); err == nil { // else the last figure stays
			next.bytes, next.inodes = u.Bytes, u.Inodes
		}
		next.cost = threadCPU() - before
		d.mu.Lock()
		defer d.mu.Unlock()
		if _, ok := d.m[ctid]; ok { // else it was forgotten
			all := next.cost - f.cost
			for _, other := range d.m {
				all += other.cost
			}
			next.next = start.Add(max(diskInterval, diskShare*all))
			d.put(ctid, next)
		}
	}()
	return f
}

// pausing is the context of a walk, which asks it after each entry.
type pausing struct {
	context.Context
	meter *diskMeter
}

func (p pausing) Err() error {
	if until := p.meter.pausedUntil.Load(); until != nil {
		time.Sleep(time.Until(*until))
	}
	return nil
}

// PauseWalks has all walks rest for a while, also those that are under way. They go on for half as long before they rest again.
func (ms *Meters) PauseWalks(d time.Duration) {
	if until := ms.disk.pausedUntil.Load(); until == nil || time.Since(*until) > d/2 {
		ms.disk.pausedUntil.Store(new(time.Now().Add(d)))
	}
}

func threadCPU() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // cannot fail
	return time.Duration(t.Nano())
}

// SpareDisk has nobody walk a root for a while: the container has just come, and has better use for the processors.
func (ms *Meters) SpareDisk(ctid string) {
	d := &ms.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	d.put(ctid, diskFigure{next: time.Now().Add(diskSpare)})
}

// ForgetDisk is for a root that was replaced.
func (ms *Meters) ForgetDisk(ctid string) {
	d := &ms.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.m, ctid)
}

func (d *diskMeter) put(ctid string, f diskFigure) {
	if d.m == nil {
		d.m = map[string]diskFigure{}
	}
	d.m[ctid] = f
}
