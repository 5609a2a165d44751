package node

import (
	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// protectMemory tells the runtime what the running containers are guaranteed. Until the masters have said that, all stays as it is.
func (a *Agent) protectMemory() {
	if a.rt.memory == nil {
		return
	}
	a.mu.Lock()
	directed, all := a.directed, make([]inventory.Guarantee, 0, len(a.copies))
	for ctid, copies := range a.copies {
		for _, c := range copies {
			if w, ok := a.wanted[ctid]; ok && (c.State == cluster.CopyRunning || c.State == cluster.CopyFrozen) {
				all = append(all, inventory.Guarantee{CTID: ctid, Pid: c.Pid, Bytes: a.placement.Guarantee(w.c.Spec), Limit: w.c.Spec.Limits().MemoryBytes})
			}
		}
	}
	a.mu.Unlock()
	if !directed {
		return
	}
	if err := a.rt.memory.Protect(all); err != nil {
		a.log.Warn("memory guarantees are not protected", "err", err)
	}
}
