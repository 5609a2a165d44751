package schedule

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// pinned lists the backups in a prune's reach that records name as their latest. A restored copy names one of its original.
func pinned(st *store.State, p cluster.Prune) (ids []string) {
	if st.FormatInForce() < cluster.Format6 {
		return nil
	}
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		return c.LastBackup.ID != "" && slices.ContainsFunc(p.Expiries, func(e cluster.Expiry) bool { return e.CTID == c.LastBackup.CTID })
	}) {
		ids = append(ids, c.LastBackup.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// sparing narrows the able nodes to those that spare backups, if there are any. Older agents leave the choice to restic.
func sparing(st *store.State, able []string) []string {
	upgraded := slices.DeleteFunc(slices.Clone(able), func(name string) bool {
		n, _ := st.Nodes().Get(name)
		return n.Info.Features.Format < cluster.Format6
	})
	if len(upgraded) == 0 {
		return able
	}
	return upgraded
}

// noteSpared moves what r's prune has spared to r's own list, in the place of what was listed for the same containers.
func noteSpared(st *store.State, r *cluster.Repository) {
	p := &r.Prune
	others := slices.DeleteFunc(slices.Clone(r.Spared), func(b cluster.SparedBackup) bool {
		return slices.ContainsFunc(p.Expiries[:p.Applied], func(e cluster.Expiry) bool { return e.CTID == b.CTID })
	})
	all := slices.DeleteFunc(slices.Concat(p.Spared, others), func(b cluster.SparedBackup) bool {
		const maxReason = 32
		_, exists := st.Containers().Get(b.CTID)
		return !exists || cluster.ValidateBackupID(b.ID) != nil || len(b.Why) > maxReason
	})
	if p.Spared = nil; st.FormatInForce() >= cluster.Format6 {
		r.Spared = all[:min(len(all), cluster.MaxSpared)]
	}
}

// SetAt returns the value of [cluster.BackupSchedule.Set] for a schedule or policy that replaces one which was set at former.
func SetAt(st *store.State, former, now time.Time) time.Time {
	if st.FormatInForce() < cluster.Format6 {
		return time.Time{}
	}
	return after(former, now)
}

func after(former, now time.Time) time.Time {
	return time.UnixMilli(max(former.UnixMilli()+1, now.UnixMilli())).UTC()
}
