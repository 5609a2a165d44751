package verify

import (
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// backupOverdue is how long a scheduled backup may wait for its node's other backups, or for its container.
const backupOverdue = 24 * time.Hour

// backups finds scheduled backups that fail or do not begin.
func backups(s *Snapshot, f found) {
	for _, c := range s.Containers {
		switch b := c.Backups; {
		case b.LastError != "":
			f(cluster.Finding{Code: "backup-failed", Object: title(c), Text: fmt.Sprintf("its last backup to %s failed: %s", b.Repository, b.LastError),
				Do: fmt.Sprintf("correct that, then 'vzctl-cluster backup %s --repository %s'", c.CTID, b.Repository)})
		case b.Schedule != "" && s.Now.Sub(b.Next) > backupOverdue:
			f(cluster.Finding{Code: "backup-overdue", Object: title(c), Text: fmt.Sprintf("its backup to %s has been due since %s", b.Repository, day(b.Next)),
				Do: fmt.Sprintf("'vzctl-cluster job show backup/%s' says what holds it up", c.CTID)})
		}
	}
}
