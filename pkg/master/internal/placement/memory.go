package placement

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

const (
	// leastUse is what a running container counts with. The cost of a move takes less for not measured.
	leastUse = 1 << 20
	// regrowth is for how long after a failover a container counts with the memory that it had before.
	regrowth = 5 * time.Minute
)

// use is what a container has used last, and at most in this period of five minutes and the one before: it frees much while it shuts down.
type use struct {
	last, most, before uint64
	since              time.Time
}

func (u use) with(bytes uint64) use {
	if age := time.Since(u.since); age >= 2*regrowth {
		u = use{before: u.last, since: time.Now()}
	} else if age >= regrowth {
		u = use{before: u.most, since: time.Now()}
	}
	u.last, u.most = bytes, max(u.most, bytes)
	return u
}

// memoryOf is how many bytes c has that the kernel cannot reclaim, or will have when it runs again. r is its node's last report.
func (s *shared) memoryOf(c cluster.Container, r *session.Report, set cluster.PlacementSettings) uint64 {
	cp, _ := r.Find(c.CTID)
	used := inUse(r, &cp)
	if c.State != cluster.ContainerRunning && !c.Reboot && c.Want != cluster.WantRunning {
		return 0
	} else if cp.State != cluster.CopyRunning {
		return s.expectedUse(c, set)
	} else if used == 0 { // an older agent, which has not measured its host either
		return min(set.ExpectedUse(c.Spec), cmp.Or(cp.Usage.MemoryBytes, math.MaxUint64))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if used = max(used, leastUse); time.Since(c.Failover.At) < regrowth {
		return max(used, s.used[c.CTID].last)
	}
	s.used[c.CTID] = s.used[c.CTID].with(used)
	return used
}

// expectedUse is how many bytes c will have when it runs. One that has died with its node counts as the plan of its failover did.
func (s *shared) expectedUse(c cluster.Container, set cluster.PlacementSettings) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.used[c.CTID]
	if c.State != cluster.ContainerRunning && time.Since(c.Failover.At) >= regrowth {
		u.last = max(u.most, u.before)
	}
	return cmp.Or(min(u.last, cmp.Or(c.Spec.Limits().MemoryBytes, math.MaxUint64)), set.ExpectedUse(c.Spec))
}

// inUse is the same of a copy in a report; 0: not known. An older agent counts the page cache in, so its containers share what its host uses.
func inUse(r *session.Report, cp *session.CopyReport) uint64 {
	if cp.Usage.AnonBytes > 0 || cp.Usage.MemoryBytes == 0 || r.Used == nil || r.Used.MemoryTotal > 0 {
		return cp.Usage.AnonBytes
	}
	var all uint64
	for i := range r.Copies {
		all += r.Copies[i].Usage.MemoryBytes
	}
	return uint64(float64(cp.Usage.MemoryBytes) * min(1, float64(r.Used.MemoryBytes)/float64(all)))
}

// Memory is that of a node, in bytes.
type Memory struct {
	Full       float64 // what containers and the host share
	Host       float64 // what the host uses of it
	Containers float64
	Pressed    bool // tasks wait for memory, so all counts as used

	calm float64 // Host without that
}

// Unpressed is m by the bytes alone.
func (m Memory) Unpressed() Memory {
	m.Host, m.Pressed = m.calm, false
	return m
}

// Share is how much of it is in use.
func (m Memory) Share() float64 { return (m.Host + m.Containers) / max(m.Full, 1) }

func (m Memory) String() string {
	if m.Pressed {
		return "its programs wait for memory"
	}
	return fmt.Sprintf("%.0f %% of its %s of memory are in use", 100*m.Share(), cluster.HumanSize(uint64(m.Full)))
}

// MemoryOf reads a node's last report, which may be nil. The host's own use counts where it exceeds what a lower capacity leaves for it.
func MemoryOf(capacity cluster.Resources, r *session.Report) Memory {
	m := Memory{Full: float64(capacity.MemoryBytes)}
	if r == nil {
		return m
	}
	for i := range r.Copies {
		m.Containers += float64(inUse(r, &r.Copies[i]))
	}
	if u := r.Used; u != nil && u.MemoryTotal > 0 {
		m.Full = min(m.Full, float64(u.MemoryTotal))
		m.Host = max(0, float64(u.MemoryBytes)-m.Containers-(float64(u.MemoryTotal)-m.Full))
		m.calm = m.Host
		if m.Pressed = u.MemoryPressure >= cluster.MaxMemoryPressure; m.Pressed {
			m.Host = max(m.Host, m.Full-m.Containers)
		}
	}
	return m
}

// reported returns n with what its last report says of it. r may be nil.
func reported(n scheduler.Node, r *session.Report) scheduler.Node {
	m := MemoryOf(n.Capacity, r)
	if n.Full.Memory, n.Load.Memory = m.Full, m.Host; r == nil {
		return n
	}
	if n.DiskFree = r.Host.DiskFree; r.Used != nil {
		n.Full.Disk, n.Full.Net = coarse(r.Used.DiskCapacity), coarse(r.Used.NetCapacity)
	}
	return n
}

// coarse rounds an estimate to steps of a fifth, since the model keeps each size of node that it has seen.
func coarse(bps uint64) float64 {
	if bps == 0 {
		return 0
	}
	return math.Round(math.Exp2(math.Round(4*math.Log2(float64(bps))) / 4))
}

// measureMemory gives the model what has changed by the latest reports. In a large cluster it does so less often.
func (a *Allocator) measureMemory() {
	if time.Since(a.measured) < max(500*time.Millisecond, time.Duration(len(a.taken.by))*100*time.Microsecond) {
		return
	}
	a.measured = time.Now()
	differs := func(was, is, least float64) bool { return math.Abs(is-was) > max(least, was/32) }
	seen, _ := a.reports.Snapshot()
	for name, r := range seen.Nodes {
		was, known := a.hosts[name]
		if !known || r == nil {
			continue
		}
		if is := reported(was, r); is.Full.Memory != was.Full.Memory || differs(was.Load.Memory, is.Load.Memory, is.Full.Memory/256) {
			a.setHost(is)
		} else {
			was.DiskFree = is.DiskFree
			a.hosts[name] = was
			a.model.SetDiskFree(name, is.DiskFree)
		}
		for i := range r.Copies {
			cp := &r.Copies[i]
			used := float64(inUse(r, cp))
			if had, _ := a.model.Container(cp.CTID); had.Node == name && used > 0 && differs(had.Load.Memory, used, leastUse) {
				c, _ := a.at.Containers().Get(cp.CTID)
				a.model.SetContainer(a.container(c))
			}
		}
	}
}

// AdmitStart refuses the start that c has just been ordered if its node has not the memory free. The caller stores c.
func (tx *Txn) AdmitStart(c cluster.Container) error {
	err := tx.checkOwnNode(c, scheduler.Request{Load: scheduler.Load{Memory: tx.a.container(c).Load.Memory}})
	if refused, ok := errors.AsType[*scheduler.RefusedError](err); !ok || refused.Explanation.Best == "" {
		return nil // the state of its node is for the caller to judge
	}
	return rpcerr.Because(refusal(err), "container %s: %v; free memory there, or start it elsewhere with %s",
		record.Label(c), err, cluster.ContainerRef(c.CTID).Do("start --on auto"))
}
