package verify

import (
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// backupOverdue is how long a scheduled backup may wait for its node's other backups, or for its container.
const backupOverdue = 24 * time.Hour

// backups finds scheduled backups that fail or do not begin.
func backups(s *Snapshot, f found) {
	for c := range s.containers {
		switch b := c.Backups; {
		case b.LastError != "":
			f(cluster.Finding{Code: "backup-failed", Object: title(*c), Text: fmt.Sprintf("its last backup to %s failed: %s", b.Repository, b.LastError),
				Do: fmt.Sprintf("correct that, then 'vzctl-cluster backup %s --repository %s'", c.CTID, b.Repository)})
		case b.Schedule != "" && s.Now.Sub(b.Next) > backupOverdue:
			f(cluster.Finding{Code: "backup-overdue", Object: title(*c), Cause: s.outage(c.Node),
				Text: fmt.Sprintf("its backup to %s has been due since %s", b.Repository, day(b.Next)),
				Do:   fmt.Sprintf("'vzctl-cluster job show backup/%s' says what holds it up", c.CTID)})
		}
	}
}

const (
	recentBackup = 7 * 24 * time.Hour // for a container without a schedule
	firstBackup  = 24 * time.Hour     // how long a new container may be without any
)

// missingBackups finds containers without a recent backup. For one with a schedule, recent is what that says: see backups.
// A cluster that has no schedule at all gets one note.
func missingBackups(s *Snapshot, f found) {
	if s.Format < cluster.Format5 {
		return
	}
	inUse, unlisted := slices.ContainsFunc(s.Containers, func(c cluster.Container) bool { return c.Backups.Schedule != "" }), 0
	for c := range s.containers {
		last := slices.MaxFunc([]time.Time{c.LastBackup.Taken, c.Backups.LastSuccess}, time.Time.Compare)
		note := cluster.Finding{Code: "backup-missing", Severity: cluster.Note, Object: title(*c), Text: "it has no backup in a repository"}
		if !last.IsZero() {
			note.Text = "its last backup is of " + day(last)
		}
		switch b, isNew := c.Backups, s.Now.Sub(c.Created) < firstBackup; {
		case b.Skipped, s.Now.Sub(last) < recentBackup, c.State != cluster.ContainerRunning && c.State != cluster.ContainerStopped:
		case !inUse && !isNew:
			unlisted++
		case inUse && b.Schedule == "":
			note.Text += ", and no schedule covers it"
			note.Do = fmt.Sprintf("'vzctl-cluster backup-schedule set %s --repository NAME', or 'backup-schedule skip %[1]s' if it needs none", c.CTID)
			f(note)
		case b.LastSuccess.IsZero() && b.LastError == "" && !isNew:
			note.Text += ", and the next is due on " + day(b.Next)
			note.Do = fmt.Sprintf("'vzctl-cluster backup %s --repository %s'", c.CTID, b.Repository)
			f(note)
		}
	}
	if unlisted > 0 {
		f(cluster.Finding{Code: "backup-missing", Severity: cluster.Note, Object: "cluster", Do: "'vzctl-cluster backup-schedule set --all --repository NAME'",
			Text: fmt.Sprintf("no backups are scheduled, and %d container(s) have no recent one in a repository", unlisted)})
	}
}
