package verify

import (
	"cmp"
	"fmt"

	"github.com/vzcluster/vzcluster/internal/shell"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func unhealthyGuests(s *Snapshot, f found) {
	for c := range s.containers {
		if u := c.Unhealthy; u.Migration != "" && u.RunGen == c.RunGen {
			f(cluster.Finding{Code: cluster.CodeUnhealthyAfterMove, Object: title(*c), Since: u.At,
				Text: fmt.Sprintf("it was healthy on %s, and was not after migration %s to %s: %s", u.From, u.Migration, u.To, u.Detail),
				Do: fmt.Sprintf("repair it inside, restart it, or move it to another node. It is not checked again until its next move; "+
					"to dismiss this, set its check again: vzctl-cluster set %s --health-check %s", c.CTID, shell.Word(cmp.Or(c.Spec.HealthCheck, "auto")))})
		}
	}
}
