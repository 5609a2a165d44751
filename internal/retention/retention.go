// Package retention is the gate through which backups expire. A backup may go only if a newer one stays that holds all that it holds.
//
// It reads no clock. The order is [cluster.NewestBackupFirst], and the times are those that the masters gave to the backups.
package retention

import (
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Verdict is what becomes of one container's backups in one repository.
type Verdict struct {
	Found  bool     // the backup that has asked for the expiry is there; else all stay
	Remove []string // IDs
	Spared []cluster.SparedBackup
}

// Judge applies an expiry to a repository's backups. pinned are IDs, or their beginnings, that records name. open finds out the volumes
// of a backup whose tags lack them, if it can.
func Judge(all []cluster.StoredBackup, e cluster.Expiry, pinned []string, open func(*cluster.StoredBackup)) (v Verdict) {
	series := slices.DeleteFunc(slices.Clone(all), func(b cluster.StoredBackup) bool {
		return b.CTID != e.CTID || b.Created.UnixMilli() != e.Created.UnixMilli()
	})
	slices.SortFunc(series, cluster.NewestBackupFirst)
	at := slices.IndexFunc(series, func(b cluster.StoredBackup) bool { return named(b, e.ResticID) })
	if v.Found = at >= 0; !v.Found || e.Keep == (cluster.Retention{}) {
		return v
	}
	// What seems newer than the latest backup stays, and displaces nothing. Without a task's ID it may only have a wrong time.
	later, series := series[:at], series[at:]
	for _, b := range later {
		v.spare(b, cluster.SparedLater)
	}
	if slices.ContainsFunc(later, func(b cluster.StoredBackup) bool { return b.Task != 0 }) {
		return v // the expiry is out of date
	}
	keep := wanted(series, e.Keep)
	if i := forgottenSchedule(series); i >= 0 {
		v.spare(series[i], cluster.SparedSchedule)
		for j, also := range wanted(series, series[i].Schedule.Keep) {
			keep[j] = keep[j] || also || j == i
		}
	}
	var judged []*entry
	for i := range series {
		b := &entry{StoredBackup: series[i], open: open}
		if !keep[i] && !slices.ContainsFunc(pinned, func(id string) bool { return named(series[i], id) }) {
			if b.goes = b.succeeded(judged); !b.goes {
				v.spare(series[i], b.whyIrreplaceable())
			}
		}
		judged = append(judged, b)
	}
	keepGaps(judged)
	for _, b := range judged {
		if b.goes {
			v.Remove = append(v.Remove, b.ID)
		}
	}
	return v
}

func named(b cluster.StoredBackup, id string) bool { return id != "" && strings.HasPrefix(b.ID, id) }

func (v *Verdict) spare(b cluster.StoredBackup, why cluster.SparedReason) {
	v.Spared = append(v.Spared, cluster.SparedBackup{ID: b.ID, CTID: b.CTID, Created: b.Created, Taken: b.Taken, Why: why})
}

// forgottenSchedule finds a backup whose schedule was set after the one that is being applied, and keeps others: the masters were restored.
// It returns -1 if there is none.
func forgottenSchedule(series []cluster.StoredBackup) int {
	latest := series[0]
	last, newest := 0, latest.Schedule.Set
	for i, b := range series {
		set := b.Schedule.Set
		// One without a schedule shows that the container had none at its time.
		if b.Task != 0 && b.Schedule.Schedule == "" && !latest.Schedule.Set.IsZero() && b.Taken.After(set) && b.Taken.Before(latest.Taken) {
			set = b.Taken
		}
		if set.After(newest) {
			last, newest = i, set
		}
	}
	if s := series[last].Schedule; latest.Task == 0 || s.Keep == latest.Schedule.Keep && s.Repository == latest.Schedule.Repository {
		return -1
	}
	return last
}

// entry is a backup whose archive is opened only if a decision needs that, and once.
type entry struct {
	cluster.StoredBackup
	open func(*cluster.StoredBackup)
	goes bool
}

func (b *entry) known() bool {
	if !b.VolumesKnown && b.open != nil {
		b.open(&b.StoredBackup)
		b.open = nil
	}
	return b.VolumesKnown
}

func (b *entry) replacedBy(newer *entry) bool {
	return subset(newer.Excluded, b.Excluded) && b.known() && newer.known() && subset(b.Volumes, newer.Volumes)
}

func (b *entry) whyIrreplaceable() cluster.SparedReason {
	if b.known() {
		return cluster.SparedFiles
	}
	return cluster.SparedUnread
}

func subset(some, all []string) bool {
	return !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(all, s) })
}
