package usage

import (
	"cmp"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/account"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// account returns the counters that this host keeps of a container.
func (ms *Meters) account(ctid string) *account.Account {
	a, ok := ms.accounts.Load(ctid)
	if !ok {
		a, _ = ms.accounts.LoadOrStore(ctid, account.Open(filepath.Join(filepath.Dir(ms.consoles.LogFile(ctid)), "counters.json")))
	}
	return a.(*account.Account)
}

// lastReading reads cgroups that are about to be removed. Call book when they are.
func (ms *Meters) lastReading(ctid string) (book func()) {
	rec, ok, _ := ms.copies.Held(ctid)
	if !ok {
		return func() {}
	}
	var last *account.Reading
	if m, err := ms.boxes.Cgroups().Manager(rec.Spec); err == nil && m.Exists() {
		meter := ms.MeterOf(rec, m.GetPaths())
		if u, err := meter.read(); err == nil {
			last = meter.reading(u)
		}
	}
	return func() {
		ms.account(ctid).Stop(last)
		ms.inspectors.Delete(ctid)
	}
}

// reading completes a sample of a running container.
func (m *Meter) reading(u cluster.Usage) *account.Reading {
	s := m.spec
	r := &account.Reading{Usage: u, Throttled: m.cgroup.Throttled(), Memory: m.cgroup.MemoryEvents(s.SwapBytes > 0), IO: m.cgroup.DiskIO(m.disks)}
	r.PeakPids, r.RefusedForks = m.cgroup.PidEvents()
	return r
}

// limits returns counters that have only the limits, and the use of the disk.
func (ms *Meters) limits(m *Meter, cpuNanos uint64) (c cluster.Counters) {
	s := m.spec
	c.CPU.Limit, c.Memory.Limit = cgroup.CPUMilli(s), s.Limits().MemoryBytes
	if s.SwapBytes < cluster.MaxBytes && !s.Unlimited.Memory {
		c.Swap = cluster.Counter{Limit: s.SwapBytes, Unenforced: s.SwapBytes > 0 && !cgroup.SwapAccounting()}
	}
	if s.NumProc < cluster.MaxNumProc {
		c.NumProc.Limit = cmp.Or(s.NumProc, cgroup.DefaultNumProc)
	}
	noThrottle := s.AllShared() || m.cgroup != nil && cgroup.Throttled(s) && (len(m.disks) == 0 || !cglimit.CanThrottle(m.cgroup))
	c.IOBytes = cluster.Counter{Limit: s.IOLimit, Unenforced: noThrottle && s.IOLimit > 0}
	c.IOOps = cluster.Counter{Limit: s.IOPSLimit, Unenforced: noThrottle && s.IOPSLimit > 0}
	c.IOPrioUnenforced = s.IOPrio != nil && (s.AllShared() || !cglimit.Weighs(storage.Disks(ms.copies.PrivateDir())))
	c.RootReadOnly = ms.copies.ReadOnly(m.volumes)

	root := m.volumes[0]
	u, counted := root.Usage()
	if u.Inodes == 0 {
		walked := ms.disk.usage(m.ctid, root.Path, m.cgroup == nil, cpuNanos)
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
