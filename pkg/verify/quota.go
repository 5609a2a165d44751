package verify

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// quotas finds disk limits that nothing enforces: one note for each node, and one for each container that is over its limit.
func quotas(s *Snapshot, f found) {
	unenforced := map[string]int{}
	for c := range s.containers {
		counters := s.Counters[c.CTID]
		if counters != nil && !counters.DiskSpace.Unenforced && counters.DiskSpace.Limit > 0 && counters.DiskSpace.Held > counters.DiskSpace.Limit+counters.DiskSpace.Limit/10 {
			f(cluster.Finding{Code: "over-quota", Severity: cluster.Note, Object: title(*c),
				Text: fmt.Sprintf("it uses %d %% of its --diskspace; a quota does not limit the btrfs subvolumes that it creates", counters.DiskSpace.Held*100/counters.DiskSpace.Limit),
				Do:   fmt.Sprintf("delete files in it, or raise the limit with 'vzctl-cluster set %s --diskspace'", c.CTID)})
		}
		if counters == nil || !counters.DiskSpace.Unenforced && !counters.DiskInodes.Unenforced {
			continue
		}
		unenforced[c.Node]++
		for _, r := range []cluster.NamedCounter{{Name: "diskspace", Counter: &counters.DiskSpace}, {Name: "diskinodes", Counter: &counters.DiskInodes}} {
			if r.Unenforced && r.Held > r.Limit {
				f(cluster.Finding{Code: "over-quota", Severity: cluster.Note, Object: title(*c),
					Text: fmt.Sprintf("it uses %d %% of its --%s, which is not enforced", r.Held*100/max(r.Limit, 1), r.Name),
					Do:   fmt.Sprintf("delete files in it, or raise the limit with 'vzctl-cluster set %s --%s'", c.CTID, r.Name)})
			}
		}
	}
	for node, n := range unenforced {
		f(cluster.Finding{Code: "quota-not-enforced", Severity: cluster.Note, Object: "node " + node,
			Text: fmt.Sprintf("the disk limits of %d container(s) are measured, but not enforced", n),
			Do:   "turn on project quotas for its /vz, or stop each and 'vzctl-cluster set CTID --layout image': see docs/storage.md"})
	}
}
