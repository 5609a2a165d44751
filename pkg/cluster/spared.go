package cluster

import "time"

// SparedReason says why a backup stays whatever its container's retention policy says.
type SparedReason string

// The reasons to spare a backup.
const (
	SparedFiles    SparedReason = "files"    // each newer one lacks one of its volumes, or excludes more
	SparedUnread   SparedReason = "unread"   // what it holds is not known
	SparedLater    SparedReason = "later"    // it seems newer than the latest that the masters know
	SparedSchedule SparedReason = "schedule" // its schedule is newer than the one that the masters know
)

// MaxSpared bounds the list of a repository's spared backups. Further ones stay without being listed.
const MaxSpared = 100

// SparedBackup is one that a prune has left to the operator. Store format 6.
type SparedBackup struct {
	ID      string       `json:"id"`
	CTID    string       `json:"ctid"`
	Created time.Time    `json:"created"` // of the container
	Taken   time.Time    `json:"taken"`
	Why     SparedReason `json:"why"`
}
