package verify

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestBackups(t *testing.T) {
	now := time.Unix(2e9, 0)
	for want, b := range map[string]cluster.BackupSchedule{
		"":               {Schedule: "@daily", Next: now.Add(-time.Hour)},
		"backup-overdue": {Schedule: "@daily", Next: now.Add(-25 * time.Hour)},
		"backup-failed":  {Schedule: "@daily", Next: now, LastError: "wrong password"},
	} {
		got := ""
		backups(&Snapshot{Now: now, Containers: []cluster.Container{{CTID: "101", Backups: b}, {CTID: "102"}}}, func(f cluster.Finding) { got += f.Code })
		if got != want {
			t.Errorf("%+v: %q", b, got)
		}
	}
}

func TestMissingBackups(t *testing.T) {
	now := time.Unix(2e9, 0)
	old := now.Add(-20 * 24 * time.Hour)
	monthly := cluster.Container{Backups: cluster.BackupSchedule{Schedule: "@monthly", LastSuccess: old}}
	for i, tc := range []struct {
		c, other cluster.Container
		want     string
	}{
		{c: cluster.Container{Created: now}},
		{c: cluster.Container{Created: old}, want: "no backups are scheduled"},
		{c: monthly},
		{c: cluster.Container{Backups: cluster.BackupSchedule{Schedule: "@yearly"}}, want: "the next is due"},
		{c: cluster.Container{Created: now}, other: monthly, want: "no schedule covers it"},
		{c: cluster.Container{LastBackup: cluster.BackupRef{Taken: old}}, other: monthly, want: "its last backup is of"},
		{c: cluster.Container{LastBackup: cluster.BackupRef{Taken: now}}, other: monthly},
		{c: cluster.Container{Backups: cluster.BackupSchedule{Skipped: true}}, other: monthly},
	} {
		got := ""
		tc.c.State = cluster.ContainerRunning
		missingBackups(&Snapshot{Now: now, Format: cluster.Format5, Containers: []cluster.Container{tc.c, tc.other}}, func(f cluster.Finding) { got += f.Text })
		if !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("case %d: %q, want %q", i, got, tc.want)
		}
	}
}
