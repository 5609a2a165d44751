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

// memoryOf is how many bytes c has that the kernel cannot reclaim, or will have when it runs again. r is its node's last report.
func (s *shared) memoryOf(c cluster.Container, r *session.Report, set cluster.PlacementSettings) uint64 {
	cp, _ := r.Find(c.CTID)
	runs := cp.State == cluster.CopyRunning
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !wantsMemory(c):
		delete(s.used, c.CTID)
		return 0
	case runs && cp.Usage.AnonBytes == 0: // an older agent
		return min(set.ExpectedUse(c.Spec), cmp.Or(cp.Usage.MemoryBytes, math.MaxUint64))
	case runs && time.Since(c.Failover.At) < regrowth:
		return max(cp.Usage.AnonBytes, leastUse, s.used[c.CTID])
	case runs:
		s.used[c.CTID] = max(cp.Usage.AnonBytes, leastUse)
	}
	return cmp.Or(s.used[c.CTID], set.ExpectedUse(c.Spec))
}

func wantsMemory(c cluster.Container) bool {
	return c.State == cluster.ContainerRunning || c.Reboot || c.Want == cluster.WantRunning && !c.StartFailed()
}

// Memory is that of a node, in bytes.
type Memory struct {
	Full       float64 // what containers and the host share
	Host       float64 // what the host uses of it
	Containers float64
	Pressed    bool // tasks wait for memory, so all counts as used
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
		m.Containers += float64(r.Copies[i].Usage.AnonBytes)
	}
	if u := r.Used; u != nil && u.MemoryTotal > 0 {
		m.Full = min(m.Full, float64(u.MemoryTotal))
		m.Host = max(0, float64(u.MemoryBytes)-m.Containers-(float64(u.MemoryTotal)-m.Full))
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
			if had, _ := a.model.Container(cp.CTID); had.Node == name && cp.Usage.AnonBytes > 0 && differs(had.Load.Memory, float64(cp.Usage.AnonBytes), leastUse) {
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
