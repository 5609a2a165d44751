package verify

import (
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
