package cluster

import (
	"cmp"
	"slices"
)

// BackedUpVolumes names the volumes that a backup to a repository holds beside the root.
func (s Spec) BackedUpVolumes() (names []string) {
	for _, v := range s.Volumes {
		if !v.NoBackup {
			names = append(names, v.Name)
		}
	}
	return names
}

// Holds tells whether b has the files of a volume, and whether that is known. The empty name is the root's.
func (b StoredBackup) Holds(volume string) (holds, known bool) {
	return volume == "" || slices.Contains(b.Volumes, volume), volume == "" || b.VolumesKnown
}

// Order increases with each backup of a container, also if the masters' clock was set back between two of them.
func (b StoredBackup) Order() uint64 {
	return cmp.Or(b.Task, uint64(max(b.Taken.UnixMilli(), 0))) // IDs of tasks follow the clock
}

// NewestBackupFirst is the one order of backups, for lists, restores and retention.
func NewestBackupFirst(a, b StoredBackup) int {
	return cmp.Or(cmp.Compare(b.Order(), a.Order()), b.Taken.Compare(a.Taken), cmp.Compare(a.ID, b.ID))
}
