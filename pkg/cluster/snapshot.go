package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Limits of snapshots, which are listed in their container's record.
const (
	MaxSnapshots   = 32
	MaxDescription = 256 // bytes
)

// Snapshot is a saved state of a container. Its files are on the container's node, or beside its root on shared storage.
type Snapshot struct {
	ID          uint64    `json:"id"` // of the task that made it
	Name        string    `json:"name,omitempty"`
	Description string    `json:"description,omitempty"`
	Memory      bool      `json:"memory,omitempty"`
	Bytes       uint64    `json:"bytes"`                  // on the disk
	NeedsInodes bool      `json:"needs_inodes,omitempty"` // see [TaskResult]
	Created     time.Time `json:"created"`
	Volumes     []string  `json:"volumes,omitempty"` // that it holds beside the root. Store format 5

	// Origin is that of its root, once the container has had another. Store format 6.
	Origin Origin `json:"origin,omitzero"`
	// RootOnly: a rebuild has made it. The volumes outlast its restore, so the container is shut down for that. Store format 6.
	RootOnly bool `json:"root_only,omitempty"`
}

// IsSuspended reports whether the container's next start resumes saved processes.
func (c Container) IsSuspended() bool { return c.Suspended.ID != 0 }

// FindSnapshot returns the snapshot with that name.
func (c Container) FindSnapshot(name string) (Snapshot, bool) {
	if i := slices.IndexFunc(c.Snapshots, func(s Snapshot) bool { return s.Name == name }); i >= 0 {
		return c.Snapshots[i], true
	}
	return Snapshot{}, false
}

// RootFile is the name of the archive with the files of the snapshot id.
func RootFile(id uint64) string { return fmt.Sprintf("%d.root.tar.zst", id) }

// MemoryFile is the name of the archive with the processes of the snapshot id.
func MemoryFile(id uint64) string { return fmt.Sprintf("%d.memory.tar.zst", id) }

// SnapshotFiles names the archives that the container has beside its root.
func (c Container) SnapshotFiles() (names []string) {
	for _, s := range c.Snapshots {
		if names = append(names, RootFile(s.ID)); s.Memory {
			names = append(names, MemoryFile(s.ID))
		}
	}
	if c.IsSuspended() {
		names = append(names, MemoryFile(c.Suspended.ID))
	}
	return names
}

var wordRE = lazyRegexp(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

func validateWord(what, name, example string) error {
	if !wordRE().MatchString(name) {
		return &InvalidError{what, name, "not 1 to 63 letters, digits, dots, dashes and underscores that begin with a letter or digit", "for example " + example}
	}
	return nil
}

// ValidateSnapshot checks the name and the description of a snapshot.
func ValidateSnapshot(name, description string) error {
	if len(description) > MaxDescription || !utf8.ValidString(description) || strings.ContainsFunc(description, unicode.IsControl) {
		return &InvalidError{"description", description, fmt.Sprintf("not one line of at most %d bytes", MaxDescription), "shorten it"}
	}
	return validateWord("snapshot name", name, "before-upgrade")
}

// ValidateRepository checks the name under which nodes know a restic repository.
func ValidateRepository(name string) error {
	return validateWord("repository", name, "offsite, for the file offsite.env in the nodes' --restic-dir")
}

// Retention says which backups stay. The zero value keeps all.
type Retention struct {
	Last    uint32 `json:"last,omitempty"`
	Hourly  uint32 `json:"hourly,omitempty"`
	Daily   uint32 `json:"daily,omitempty"`
	Weekly  uint32 `json:"weekly,omitempty"`
	Monthly uint32 `json:"monthly,omitempty"`
	Yearly  uint32 `json:"yearly,omitempty"`
}

// Flags returns the policy as flags of restic, which vzctl-cluster shares.
func (r Retention) Flags() (flags []string) {
	for i, n := range []uint32{r.Last, r.Hourly, r.Daily, r.Weekly, r.Monthly, r.Yearly} {
		if n > 0 {
			flags = append(flags, fmt.Sprintf("--keep-%s=%d", []string{"last", "hourly", "daily", "weekly", "monthly", "yearly"}[i], n))
		}
	}
	return flags
}

// BackupSchedule has a container backed up to a restic repository at regular times. Store format 4.
type BackupSchedule struct {
	Repository string    `json:"repository"`
	Schedule   string    `json:"schedule"` // a cron expression
	Keep       Retention `json:"keep,omitzero"`

	Next        time.Time `json:"next"`
	LastSuccess time.Time `json:"last_success,omitzero"`
	LastError   string    `json:"last_error,omitempty"` // of the latest attempt

	// Store format 5.
	Exclude *Exclusions `json:"exclude,omitempty"`
	Policy  string      `json:"policy,omitempty"`  // the ID of the [BackupPolicy] that it follows
	Skipped bool        `json:"skipped,omitempty"` // the container needs no backups

	// Set is when the container got it, and never goes back. Backups record it, which shows up restored masters' old schedule. Store format 6.
	Set time.Time `json:"set,omitzero"`
}
