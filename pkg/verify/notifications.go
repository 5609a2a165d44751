package verify

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// notifications finds targets that cannot be told. Why not is for admins only.
func notifications(s *Snapshot, f found) {
	for _, t := range s.Targets {
		if t.LastError != "" {
			f(cluster.Finding{Code: "notification-failed", Object: "target " + t.Name, Text: "the last message to it was not delivered, or not to all",
				Do: fmt.Sprintf("'vzctl-cluster notify list' says why; correct that, then 'vzctl-cluster notify test %s'", t.Name)})
		}
	}
}
