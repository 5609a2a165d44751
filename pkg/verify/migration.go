package verify

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func failedCleanups(s *Snapshot, f found) {
	for _, m := range s.Migrations {
		if why := m.CleanupError(); why != "" {
			f(cluster.Finding{Code: "cleanup-failed", Object: "migration " + m.ID, Passing: true,
				Text: fmt.Sprintf("container %s stays locked in phase %s: %s", m.CTID, m.Phase, why),
				Do:   "remove the cause on that node ('vznode check', 'journalctl -u vznode'); the agent keeps retrying"})
		}
	}
}

func noLiveMigration(s *Snapshot, f found) {
	for _, n := range s.Nodes {
		if why := n.Info.Features.NotLive; why != "" && n.State == cluster.NodeOnline {
			f(cluster.Finding{Code: "no-live-migration", Object: "node " + n.Name, Text: "containers cannot migrate live from or to it: " + why,
				Do: "run 'vznode check' on that host; the agent probes again within a minute"})
		}
	}
}
