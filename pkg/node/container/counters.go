package container

import (
	"cmp"
	"path/filepath"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/account"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

var _ node.Accountant = (*Runtime)(nil)

// account returns the counters that this host keeps of a container.
func (r *Runtime) account(ctid string) *account.Account {
	a, ok := r.accounts.Load(ctid)
	if !ok {
		a, _ = r.accounts.LoadOrStore(ctid, account.Open(filepath.Join(filepath.Dir(r.consoleLog(ctid)), "counters.json")))
	}
	return a.(*account.Account)
}

// lastReading reads cgroups that are about to be removed. Call book when they are.
func (r *Runtime) lastReading(ctid string) (book func()) {
	rec, ok, _ := r.held(ctid)
	if !ok {
		return func() {}
	}
	var last *account.Reading
	if m, _, err := r.newCgroups(rec.Spec); err == nil && m.Exists() {
		meter := r.meterOf(rec, m.GetPaths())
		if u, err := meter.read(); err == nil {
			last = meter.reading(u)
		}
	}
	return func() { r.account(ctid).Stop(last) }
}

// reading completes a sample of a running container.
func (m *usageMeter) reading(u cluster.Usage) *account.Reading {
	s := m.spec
	r := &account.Reading{Usage: u, Throttled: m.cgroup.Throttled(), Memory: m.cgroup.MemoryEvents(s.SwapBytes > 0), IO: m.cgroup.DiskIO(m.disks)}
	r.PeakPids, r.RefusedForks = m.cgroup.PidEvents()
	return r
}

// limits returns counters that have only the limits, and the use of the disk.
func (r *Runtime) limits(m *usageMeter, cpuNanos uint64) (c cluster.Counters) {
	s := m.spec
	c.CPU.Limit, c.Memory.Limit = cpuMilli(s), s.Limits().MemoryBytes
	if s.SwapBytes < cluster.MaxBytes && !s.Unlimited.Memory {
		c.Swap = cluster.Counter{Limit: s.SwapBytes, Unenforced: s.SwapBytes > 0 && !swapAccounting()}
	}
	if s.NumProc < cluster.MaxNumProc {
		c.NumProc.Limit = cmp.Or(s.NumProc, defaultNumProc)
	}
	noThrottle := s.Storage != "" || m.cgroup != nil && throttled(s) && (len(m.disks) == 0 || !cglimit.CanThrottle(m.cgroup))
	c.IOBytes = cluster.Counter{Limit: s.IOLimit, Unenforced: noThrottle && s.IOLimit > 0}
	c.IOOps = cluster.Counter{Limit: s.IOPSLimit, Unenforced: noThrottle && s.IOPSLimit > 0}
	c.IOPrioUnenforced = s.IOPrio != nil && (s.Storage != "" || !cglimit.Weighs(storage.Disks(r.privateDir())))
	c.RootReadOnly = r.rootReadOnly(m.ctid, s)

	var u storage.Usage
	var counted bool
	if s.Storage == "" {
		u, counted = r.roots.Of(r.rootDir(m.ctid)).Usage(r.rootDir(m.ctid))
	}
	if u.Inodes == 0 {
		walked := r.disk.usage(m.ctid, m.root, m.cgroup == nil, cpuNanos)
		if u.Inodes = walked.inodes; !counted {
			u.Bytes = walked.bytes
		}
	}
	disk := func(held, enforced, asked uint64) cluster.Counter {
		return cluster.Counter{Held: held, Limit: cmp.Or(enforced, asked), Unenforced: enforced == 0 && asked > 0}
	}
	c.DiskSpace, c.DiskInodes = disk(u.Bytes, u.MaxBytes, s.Limits().DiskBytes), disk(u.Inodes, u.MaxInodes, s.DiskInodes)
	return c
}

// StoppedUsage implements [node.Accountant].
func (r *Runtime) StoppedUsage(ctid string) cluster.Usage {
	stamp := stampOf(r.confPath(ctid))
	cached, _ := r.stoppedMeters.Load(ctid)
	e, _ := cached.(stoppedMeter)
	if e.meter == nil || e.stamp != stamp {
		rec, ok, _ := r.held(ctid)
		if !ok {
			return cluster.Usage{}
		}
		e = stoppedMeter{r.meterOf(rec, nil), stamp}
		if stamp.settled() {
			r.stoppedMeters.Store(ctid, e)
		}
	}
	c := r.account(ctid).Update(r.limits(e.meter, 0), nil, time.Now())
	return cluster.Usage{DiskBytes: c.DiskSpace.Held, Counters: c}
}

// stoppedMeter saves parsing the record of a stopped container at each poll.
type stoppedMeter struct {
	meter *usageMeter
	stamp fileStamp
}
