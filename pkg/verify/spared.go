package verify

import (
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// sparedBackups names the backups that retention leaves to the operator.
func sparedBackups(s *Snapshot, f found) {
	for c := range s.containers {
		if c.ScheduleUnknown && c.Backups.Policy != "" {
			f(cluster.Finding{Code: "backup-spared", Severity: cluster.Note, Object: title(*c),
				Text: "none of its backups expires: it was adopted, and may have had a schedule that keeps more than the policy",
				Do:   fmt.Sprintf("'vzctl-cluster backup-schedule set %s --repository NAME' with --keep flags, or 'backup-schedule delete %[1]s' for those of the policy", c.CTID)})
		}
	}
	for _, r := range s.Repositories {
		for _, b := range r.Spared {
			i := slices.IndexFunc(s.Containers, func(c cluster.Container) bool {
				return c.CTID == b.CTID && c.Created.UnixMilli() == b.Created.UnixMilli()
			})
			if i < 0 {
				continue
			}
			why, do := "its archive could not be read, so it may hold more than the newer ones", fmt.Sprintf("if you do not need it, run 'restic forget %.8s'", b.ID)
			switch b.Why {
			case cluster.SparedFiles:
				why = "each newer one lacks one of its volumes, or excludes more"
			case cluster.SparedLater:
				why = "it seems newer than the latest, since a clock was wrong or the masters were restored; older ones may stay for it too"
			case cluster.SparedSchedule:
				why, do = "the masters have forgotten a change of its schedule, so what that keeps stays too", "'vzctl-cluster backup-schedule set' with all the --keep flags that you want; the tags in 'restic snapshots' show the former ones"
			}
			f(cluster.Finding{Code: "backup-spared", Severity: cluster.Note, Object: title(s.Containers[i]),
				Text: fmt.Sprintf("its backup %.8s of %s in %s does not expire: %s", b.ID, day(b.Taken), r.Name, why),
				Do:   do + "; this note then ends with the next backup that has a --keep flag"})
		}
	}
}
