package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// look looks at the host each period, and when the runtime says that something ended.
func (a *Agent) look(ctx context.Context) error {
	var exits <-chan string
	if a.rt.exits != nil {
		exits = a.rt.exits.Exits()
	}
	t := time.NewTicker(DefaultPeriod)
	defer t.Stop()
	for {
		ended := false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
			a.measureHost()
			a.measureDisk()
			a.protectMemory()
		case <-exits:
			ended = true
		}
		if a.refresh(ctx) || ended {
			a.wake()
		}
		a.reconcile()
	}
}

// refresh looks at every copy on the host and tells whether one has another state than before. While a worker or a migration has a
// container, what is in between is not shown: half a release, reported, would count as a whole one.
func (a *Agent) refresh(ctx context.Context) (changed bool) {
	if a.refreshing.LockContext(ctx) != nil {
		return false
	}
	defer a.refreshing.Unlock()
	return a.refreshLocked(ctx)
}

// A look, its report and the answer take time for every container of the node. So a worker waits for others to end: this long for each that
// is still at work, up to a limit.
const gatherEach, gatherMost = 5 * time.Millisecond, 500 * time.Millisecond

// untilLook tells a worker that has ended how long to wait.
func (a *Agent) untilLook() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	var patience time.Duration
	for _, w := range a.workers {
		if w.working() {
			patience += gatherEach
		}
	}
	if now := time.Now(); !a.nextLook.After(now) {
		a.nextLook = now.Add(min(patience, gatherMost))
	}
	return time.Until(a.nextLook)
}

// refreshAfter is refresh for a worker, whose job was the nth to end. Workers that end at about the same time share one.
func (a *Agent) refreshAfter(ctx context.Context, nth uint64) {
	if d := a.untilLook(); d > 0 {
		_ = wait.Sleep(ctx, d) // the lock fails too
	}
	if a.refreshing.LockContext(ctx) != nil {
		return
	}
	defer a.refreshing.Unlock()
	if a.jobsSeen < nth {
		a.refreshLocked(ctx)
	}
}

func (a *Agent) refreshLocked(ctx context.Context) (changed bool) {
	a.mu.Lock()
	masked, ended := a.workers.inHands(), a.jobsEnded
	a.mu.Unlock()
	found, err := a.cfg.Runtime.Copies(ctx)
	var records []cluster.CopyRecord
	if err == nil {
		records, err = a.takeInventory(found)
	}
	if err != nil {
		a.mu.Lock()
		a.looked = false
		a.mu.Unlock()
		if ctx.Err() == nil {
			a.log.Error("list local copies", "err", err)
		}
		return false
	}
	next := make(map[string][]seenCopy, len(found))
	for _, c := range found {
		next[c.CTID] = append(next[c.CTID], a.see(ctx, c))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.Copy(masked, a.workers.inHands())
	for ctid := range masked {
		next[ctid] = a.maskedCopies(ctid, next[ctid])
		if len(next[ctid]) == 0 {
			delete(next, ctid)
		}
	}
	records = slices.DeleteFunc(records, func(r cluster.CopyRecord) bool { return r.Role == cluster.HeldWithoutRoot && len(next[r.CTID]) > 0 })
	changed = differ(a.copies, next) || len(records) != len(a.records)
	a.copies, a.jobsSeen, a.records, a.looked = next, ended, records, true
	return changed
}

// maskedCopies is what is shown of a container in somebody's hands: a source's copy as it is found, a target's as staged, and anything else
// as it was before.
func (a *Agent) maskedCopies(ctid string, found []seenCopy) []seenCopy {
	if m := a.workers.of(ctid).move(); m != nil {
		if m.begin.Role == migrate.RoleSource {
			return found
		}
		var out []seenCopy
		for _, c := range found {
			if c.State == cluster.CopyStaged || c.State == cluster.CopyRetired {
				out = append(out, c)
			}
		}
		if len(out) == 0 && len(found) > 0 {
			out = append(out, seenCopy{Copy: Copy{CTID: ctid, Epoch: m.begin.Attempt.Epoch, State: cluster.CopyStaged}})
		}
		return out
	}
	if before, ok := a.copies[ctid]; ok {
		return before
	}
	return found
}

func differ(a, b map[string][]seenCopy) bool {
	if len(a) != len(b) {
		return true
	}
	for ctid, list := range a {
		if len(list) != len(b[ctid]) {
			return true
		}
		for i := range list {
			if list[i].Copy != b[ctid][i].Copy {
				return true
			}
		}
	}
	return false
}

func usagePB(u cluster.Usage) *vzpb.Usage {
	return &vzpb.Usage{CpuNs: u.CPUNanos, MemoryBytes: u.MemoryBytes, DiskBytes: u.DiskBytes, Pids: u.Pids, NetRxBytes: u.NetRxBytes, NetTxBytes: u.NetTxBytes,
		DiskReadBytes: u.ReadBytes, DiskWriteBytes: u.WriteBytes, AnonBytes: u.AnonBytes, Counters: countersPB(u.Counters), Network: guestNetworkPB(u.Network), Dropped: dropsPB(u.Dropped)}
}

func guestNetworkPB(g *cluster.GuestNetwork) *vzpb.GuestNetwork {
	if g == nil {
		return nil
	}
	p := &vzpb.GuestNetwork{Missing: g.Missing}
	for _, l := range g.Leases {
		p.Leases = append(p.Leases, &vzpb.GuestAddress{Interface: l.Interface, Address: l.Address})
	}
	return p
}

// measureHost looks at the host as a whole, if the runtime can and the host is this node's alone.
func (a *Agent) measureHost() {
	if a.rt.hostMeter == nil || a.cfg.SharedHost {
		return
	}
	u, err := a.rt.hostMeter.HostUsage()
	if err != nil {
		a.log.Debug("measure host", "err", err)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.host = &vzpb.HostUsage{CpuNs: u.CPUNanos, MemoryBytes: u.MemoryBytes, NetBytes: u.NetBytes, DiskBytes: u.DiskBytes, CpuWaitNs: u.CPUWaitNanos,
		MemoryTotalBytes: u.MemoryTotal, MemoryPressure: u.MemoryPressure, DiskCapacityBps: u.DiskCapacity, NetCapacityBps: u.NetCapacity}
}
