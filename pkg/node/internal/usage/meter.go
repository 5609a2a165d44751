// Package usage measures containers and their host.
package usage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
	"github.com/vzcluster/vzcluster/pkg/node/internal/console"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Meters has what is remembered between samples.
type Meters struct {
	copies     *copies.Store
	boxes      *sandbox.Host
	net        *hostnet.Links
	consoles   *console.Client
	accounts   sync.Map // *account.Account by CTID
	inspectors sync.Map // *inspector, likewise
	disk       diskMeter
	strain     strain
}

// New has the counters of a container booked whenever it ends.
func New(copies *copies.Store, boxes *sandbox.Host, net *hostnet.Links, consoles *console.Client) *Meters {
	ms := &Meters{copies: copies, boxes: boxes, net: net, consoles: consoles}
	boxes.Ending, copies.Walking = ms.lastReading, pausing{context.Background(), &ms.disk}
	return ms
}

// Forget closes the account of a container that has left.
func (ms *Meters) Forget(ctid string) {
	ms.account(ctid).Close()
	ms.accounts.Delete(ctid)
	ms.inspectors.Delete(ctid)
	ms.ForgetDisk(ctid)
}

// While a container uses next to no CPU time, its other counters hardly change, and are read only now and then: the more seldom, the longer it
// has been idle.
const (
	idleCPU         = 2 * time.Millisecond
	minIdleInterval = 10 * time.Second
	maxIdleInterval = time.Minute
)

// Meter samples one run of a container.
type Meter struct {
	ctid       string
	volumes    []storage.Volume
	spec       cluster.Spec
	owner      uint32 // of its files
	interfaces func() network.Interfaces
	cgroup     cgstat.Dirs    // nil: it is stopped
	Poller     *cgstat.Poller // nil: the meter is used once
	disks      []string       // on which the I/O of its volumes is counted, as MAJOR:MINOR
	made       time.Time

	mu   sync.Mutex
	last cluster.Usage // the last full sample
	at   time.Time
	busy time.Time // when a sample last found that it had run
}

// idleInterval is how long the last full sample stands for an idle container. The first ones stand less long: they may lack the disk figure.
func (m *Meter) idleInterval() time.Duration {
	idle := min(max(3*m.at.Sub(m.busy), minIdleInterval), maxIdleInterval)
	return min(idle, 3*m.at.Sub(m.made))
}

// idle tells whether the container has done next to nothing since the last full sample. One that waits at an I/O limit uses next to no CPU time either.
func (m *Meter) idle(cpu uint64) bool {
	if cgroup.Throttled(m.spec) {
		return cpu == m.last.CPUNanos && m.last.Counters.IOBytes.Held == 0
	}
	return cpu-m.last.CPUNanos < uint64(idleCPU)
}

// NewMeter returns a meter for a stopped container along with an error.
func (ms *Meters) NewMeter(ctid string) (*Meter, error) {
	cgroup, err := ms.boxes.CgroupDirs(ctid)
	rec, _, _ := ms.copies.Held(ctid) // without it the limits are unknown
	rec.CTID = ctid
	return ms.MeterOf(rec, cgroup), err
}

// Sample measures a container.
func (ms *Meters) Sample(m *Meter) (cluster.Usage, error) {
	if m.cgroup == nil {
		c := ms.account(m.ctid).Update(ms.limits(m, 0), nil, time.Now())
		return cluster.Usage{DiskBytes: c.DiskSpace.Held, Counters: c}, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Poller != nil {
		cpu, err := m.Poller.CPU()
		if cpu != m.last.CPUNanos {
			m.busy = time.Now()
		}
		if u := m.last; err != nil || time.Since(m.at) < m.idleInterval() && m.idle(cpu) && u.Counters.RootReadOnly == ms.copies.ReadOnly(m.volumes) {
			u.CPUNanos, u.Network = cpu, ms.guestNetwork(m, cpu)
			return u, err
		}
	}
	account := ms.account(m.ctid)
	run := account.Run()
	u, err := m.read()
	if err != nil {
		return u, err
	}
	reading := m.reading(u)
	reading.Run = run
	u.Counters = account.Update(ms.limits(m, u.CPUNanos), reading, time.Now())
	u.DiskBytes, u.Network = u.Counters.DiskSpace.Held, ms.guestNetwork(m, u.CPUNanos)
	u.Dropped = ms.net.Filters.Dropped(m.ctid)
	if slices.ContainsFunc(m.volumes, isImage) { // the host's disk below would count it again
		u.ReadBytes, u.WriteBytes = reading.IO.ReadBytes, reading.IO.WriteBytes
	}
	m.last, m.at = u, time.Now()
	return u, nil
}

func (m *Meter) read() (u cluster.Usage, err error) {
	if u.CPUNanos, err = m.cgroup.CPU(); err != nil {
		return u, err
	}
	u.MemoryBytes, u.AnonBytes = m.cgroup.Memory()
	u.ReadBytes, u.WriteBytes = m.cgroup.IO()
	u.Pids = m.cgroup.Pids()
	u.NetRxBytes, u.NetTxBytes = m.interfaces().Traffic()
	return u, nil
}

// MeterOf returns a meter for a record; dirs is nil if the container is stopped.
func (ms *Meters) MeterOf(rec copies.Record, dirs cgstat.Dirs) *Meter {
	rec.Spec.CTID = rec.CTID
	m := &Meter{ctid: rec.CTID, volumes: ms.copies.Volumes(rec.Spec), spec: rec.Spec.Spec, owner: rec.Spec.IDBase, cgroup: dirs, made: time.Now()}
	m.interfaces = func() network.Interfaces { return ms.net.ByCTID(m.ctid) }
	if dirs != nil {
		// The disk of a directory sees the I/O of the images beside it too.
		if m.disks = storage.DisksOf(slices.DeleteFunc(slices.Clone(m.volumes), isImage)); len(m.disks) == 0 {
			m.disks = storage.DisksOf(m.volumes)
		}
	}
	return m
}

func isImage(v storage.Volume) bool { return v.Layout == cluster.LayoutImage }

// Poll makes the meter of a running container cheap to use again and again, and tells whether it could. Close its Poller.
func (m *Meter) Poll() bool {
	if m.cgroup != nil {
		m.Poller, _ = m.cgroup.Poller()
	}
	return m.Poller != nil
}
