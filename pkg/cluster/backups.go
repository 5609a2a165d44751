package cluster

import (
	"strings"
	"time"
)

// BackupPolicy is the schedule of all containers, or of those of a pool, that have none of their own. Store format 5.
type BackupPolicy struct {
	Pool       string      `json:"pool,omitempty"` // empty: all containers
	Repository string      `json:"repository"`
	Schedule   string      `json:"schedule"`
	Keep       Retention   `json:"keep,omitzero"`
	Exclude    *Exclusions `json:"exclude,omitempty"`
	Set        time.Time   `json:"set,omitzero"` // Store format 6
}

// ID is the key of the record: "all" or "pool/NAME".
func (p BackupPolicy) ID() string {
	if p.Pool == "" {
		return "all"
	}
	return "pool/" + p.Pool
}

// Clone returns a deep copy.
func (p BackupPolicy) Clone() BackupPolicy {
	p.Exclude = p.Exclude.Clone()
	return p
}

// Own reports whether the operator has decided for this one container, so that no [BackupPolicy] applies.
func (b BackupSchedule) Own() bool { return b.Skipped || b.Schedule != "" && b.Policy == "" }

// BackupRef names a backup in a restic repository.
type BackupRef struct {
	Repository string    `json:"repository"`
	ID         string    `json:"id"` // restic's, or its beginning
	CTID       string    `json:"ctid"`
	Taken      time.Time `json:"taken"`
}

// BackupFailure is a backup to a repository that has failed.
type BackupFailure struct {
	Repository string    `json:"repository"`
	At         time.Time `json:"at"`
	Error      string    `json:"error"`
}

// StoredBackup is what a repository says of a backup. Those of agents before [Format5] have no name and no schedule.
type StoredBackup struct {
	BackupRef
	Name string `json:"name,omitempty"`
	// Created is the container's, and tells it from others that have had its CTID.
	Created  time.Time      `json:"created"`
	Excluded []string       `json:"excluded,omitempty"`
	Schedule BackupSchedule `json:"schedule,omitzero"`
	Spec     *Spec          `json:"spec,omitempty"` // not in lists

	// Volumes are those that it holds beside the root, if VolumesKnown. Of a backup from before [Format6] only the archive tells.
	Volumes      []string `json:"volumes,omitempty"`
	VolumesKnown bool     `json:"volumes_known,omitempty"`
	// Task is the ID of the task that made it; 0 before [Format6].
	Task uint64 `json:"task,omitempty"`
	// Ports are the container's forwards at the time; nil before [Format6].
	Ports *Ports `json:"ports,omitempty"`
}

// Of reports whether b was made of c, or c of b.
func (b StoredBackup) Of(c Container) bool {
	return b.CTID == c.CTID && b.Created.UnixMilli() == c.Created.UnixMilli() || c.LastBackup.ID != "" && strings.HasPrefix(b.ID, c.LastBackup.ID)
}

var backupIDRE = lazyRegexp(`^[0-9a-f]{8,64}$`)

// ValidateBackupID checks restic's ID of a backup, or its beginning.
func ValidateBackupID(id string) error {
	if !backupIDRE().MatchString(id) {
		return &InvalidError{"backup", id, "not 8 to 64 hexadecimal digits", "'backup list' shows the IDs"}
	}
	return nil
}

// ValidatePool checks the name of a pool, which may be empty.
func ValidatePool(name string) error { return Rules{Pool: name}.validate() }
