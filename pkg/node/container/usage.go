package container

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Usage implements [node.Runtime]. Where the file system does not count a root's disk space, the root is walked beside this, seldom enough to cost little: the figure
// is the older the more files the host has, and is 0 until it was counted once. A stopped container uses disk space only.
func (r *Runtime) Usage(_ context.Context, ctid string) (cluster.Usage, error) {
	if e := r.steady.get(ctid); e != nil {
		if u, err := r.sample(e.meter); err == nil { // else it has stopped since
			return u, nil
		}
	}
	m, err := r.newUsageMeter(ctid)
	if err == nil && m.cgroup == nil {
		return r.StoppedUsage(ctid), nil
	}
	var u cluster.Usage
	if err == nil {
		u, err = r.sample(m)
	}
	if err != nil {
		return u, fmt.Errorf("usage of %s: %w", ctid, err)
	}
	return u, nil
}

// While a container uses next to no CPU time, its other counters hardly change, and are read only now and then: the more seldom, the longer it
// has been idle.
const (
	idleCPU         = 2 * time.Millisecond
	minIdleInterval = 10 * time.Second
	maxIdleInterval = time.Minute
)

// usageMeter samples one run of a container.
type usageMeter struct {
	ctid, root string
	spec       cluster.Spec
	interfaces func() network.Interfaces
	cgroup     cgstat.Dirs    // nil: it is stopped
	poller     *cgstat.Poller // nil: the meter is used once
	disks      []string       // that hold its root, as MAJOR:MINOR
	made       time.Time

	mu   sync.Mutex
	last cluster.Usage // the last full sample
	at   time.Time
	busy time.Time // when a sample last found that it had run
}

// idleInterval is how long the last full sample stands for an idle container. The first ones stand less long: they may lack the disk figure.
func (m *usageMeter) idleInterval() time.Duration {
	idle := min(max(3*m.at.Sub(m.busy), minIdleInterval), maxIdleInterval)
	return min(idle, 3*m.at.Sub(m.made))
}

// idle tells whether the container has done next to nothing since the last full sample. One that waits at an I/O limit uses next to no CPU time either.
func (m *usageMeter) idle(cpu uint64) bool {
	if throttled(m.spec) {
		return cpu == m.last.CPUNanos && m.last.Counters.IOBytes.Held == 0
	}
	return cpu-m.last.CPUNanos < uint64(idleCPU)
}

// newUsageMeter returns a meter for a stopped container along with an error.
func (r *Runtime) newUsageMeter(ctid string) (*usageMeter, error) {
	cgroup, err := r.cgroupDirs(ctid)
	rec, _, _ := r.held(ctid) // without it the limits are unknown
	rec.CTID = ctid
	return r.meterOf(rec, cgroup), err
}

func (r *Runtime) meterOf(rec Record, cgroup cgstat.Dirs) *usageMeter {
	m := &usageMeter{ctid: rec.CTID, root: r.rootDir(rec.CTID), spec: rec.Spec.Spec, cgroup: cgroup, made: time.Now()}
	m.interfaces = func() network.Interfaces { return r.interfacesOf(m.ctid) }
	if cgroup != nil && m.spec.Storage == "" { // shared storage may not answer
		m.disks = cglimit.Numbers(storage.Disks(m.root))
	}
	if to, err := os.Readlink(m.root); err == nil { // on shared storage, or in an image
		m.root = to
	}
	return m
}

// sample measures a running container.
func (r *Runtime) sample(m *usageMeter) (cluster.Usage, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.poller != nil {
		cpu, err := m.poller.CPU()
		if cpu != m.last.CPUNanos {
			m.busy = time.Now()
		}
		if u := m.last; err != nil || time.Since(m.at) < m.idleInterval() && m.idle(cpu) && u.Counters.RootReadOnly == r.rootReadOnly(m.ctid, m.spec) {
			u.CPUNanos = cpu
			return u, err
		}
	}
	account := r.account(m.ctid)
	run := account.Run()
	u, err := m.read()
	if err != nil {
		return u, err
	}
	reading := m.reading(u)
	reading.Run = run
	u.Counters = account.Update(r.limits(m, u.CPUNanos), reading, time.Now())
	u.DiskBytes = u.Counters.DiskSpace.Held
	if m.spec.Layout == cluster.LayoutImage { // the host's disk below would count it again
		u.ReadBytes, u.WriteBytes = reading.IO.ReadBytes, reading.IO.WriteBytes
	}
	m.last, m.at = u, time.Now()
	return u, nil
}

func (m *usageMeter) read() (u cluster.Usage, err error) {
	if u.CPUNanos, err = m.cgroup.CPU(); err != nil {
		return u, err
	}
	u.MemoryBytes, u.AnonBytes = m.cgroup.Memory()
	u.ReadBytes, u.WriteBytes = m.cgroup.IO()
	u.Pids = m.cgroup.Pids()
	u.NetRxBytes, u.NetTxBytes = m.interfaces().Traffic()
	return u, nil
}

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
		if bytes, inodes, err := occupied(root); err == nil { // else the last figure stays
			next.bytes, next.inodes = bytes, inodes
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

func threadCPU() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // cannot fail
	return time.Duration(t.Nano())
}

// spare has nobody walk a root for a while: the container has just come, and has better use for the processors.
func (d *diskMeter) spare(ctid string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.put(ctid, diskFigure{next: time.Now().Add(diskSpare)})
}

func (d *diskMeter) forget(ctid string) {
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

// occupied is what a tree takes on the disk.
func occupied(root string) (bytes, inodes uint64, err error) {
	u, err := fstree.MeasureDir(context.Background(), root)
	return u.Bytes, u.Inodes, err
}
