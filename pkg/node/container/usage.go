package container

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Usage implements [node.Runtime]. Disk space is counted by walking the root beside this, seldom enough to cost little: the figure is the older the more files the host has,
// and is 0 until it was counted once. A stopped container uses disk space only.
func (r *Runtime) Usage(_ context.Context, ctid string) (cluster.Usage, error) {
	var m *usageMeter
	var u cluster.Usage
	var err error
	if e := r.steady.get(ctid); e != nil {
		m = e.meter
		u, err = m.sample()
	}
	if m == nil || err != nil { // not cached, or stopped since
		if m, err = r.newUsageMeter(ctid); err == nil {
			u, err = m.sample()
		}
	}
	u.DiskBytes = r.disk.usage(ctid, m.root)
	if err != nil {
		return u, fmt.Errorf("usage of %s: %w", ctid, err)
	}
	return u, nil
}

// While a container uses next to no CPU time, its other counters hardly change, and are read only now and then.
const (
	idleCPU      = 2 * time.Millisecond
	idleInterval = 10 * time.Second
)

// usageMeter samples one run of a container.
type usageMeter struct {
	root       string
	interfaces func() network.Interfaces
	cgroup     cgstat.Dirs // nil: it is stopped

	mu   sync.Mutex
	last cluster.Usage // the last full sample
	at   time.Time
}

// newUsageMeter returns a meter for a stopped container along with an error.
func (r *Runtime) newUsageMeter(ctid string) (m *usageMeter, err error) {
	m = &usageMeter{root: r.rootDir(ctid), interfaces: func() network.Interfaces { return r.interfacesOf(ctid) }}
	if to, err := os.Readlink(m.root); err == nil { // on shared storage
		m.root = to
	}
	m.cgroup, err = r.cgroupDirs(ctid)
	return m, err
}

func (m *usageMeter) sample() (u cluster.Usage, err error) {
	if m.cgroup == nil {
		return u, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	cpu, err := m.cgroup.CPU()
	if err != nil {
		return u, err
	}
	u = m.last
	u.CPUNanos = cpu
	if cpu-m.last.CPUNanos < uint64(idleCPU) && time.Since(m.at) < idleInterval {
		return u, nil
	}
	u.MemoryBytes, u.AnonBytes = m.cgroup.Memory()
	u.ReadBytes, u.WriteBytes = m.cgroup.IO()
	u.Pids = m.cgroup.Pids()
	u.NetRxBytes, u.NetTxBytes = m.interfaces().Traffic()
	m.last, m.at = u, time.Now()
	return u, nil
}

const (
	diskInterval = 30 * time.Second // between two walks of one root
	diskShare    = 400              // all walks together take at most one part in so many of a CPU
	diskSpare    = 3 * time.Second  // before the first walk after a move
)

// diskMeter remembers what the roots occupy.
type diskMeter struct {
	mu sync.Mutex
	m  map[string]diskFigure
}

type diskFigure struct {
	bytes uint64
	next  time.Time     // when it is looked at again
	cost  time.Duration // CPU time of the last walk
}

const never = 1000 * time.Hour

// usage returns what was last found, and looks again in the background when that is old: a large root, or shared storage, may not answer for long.
func (d *diskMeter) usage(ctid, root string) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, start := d.m[ctid], time.Now()
	if start.Before(f.next) {
		return f.bytes
	}
	d.put(ctid, diskFigure{f.bytes, start.Add(never), f.cost}) // nobody else walks it meanwhile
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		before := threadCPU()
		n, err := occupied(root)
		took := threadCPU() - before
		d.mu.Lock()
		defer d.mu.Unlock()
		if err != nil { // the last figure stays
			n = f.bytes
		}
		if _, ok := d.m[ctid]; ok { // else it was forgotten
			all := took - f.cost
			for _, other := range d.m {
				all += other.cost
			}
			d.put(ctid, diskFigure{n, start.Add(max(diskInterval, diskShare*all)), took})
		}
	}()
	return f.bytes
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

// occupied is what a tree takes on the disk: blocks, not lengths; each inode once.
func occupied(root string) (uint64, error) {
	var sum uint64
	seen := map[uint64]bool{}
	err := filepath.WalkDir(root, func(p string, _ fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil {
			err = unix.Lstat(p, &st)
		}
		if err != nil {
			if errors.Is(err, os.ErrNotExist) && p != root {
				return nil // it runs, and files come and go
			}
			return err
		}
		if st.Nlink > 1 && st.Mode&unix.S_IFMT != unix.S_IFDIR {
			if seen[st.Ino] {
				return nil
			}
			seen[st.Ino] = true
		}
		sum += uint64(st.Blocks) * 512
		return nil
	})
	return sum, err
}
