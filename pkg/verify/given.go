package verify

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// givenVolumes finds volumes that only the replica of their former container has a standby copy of.
func givenVolumes(s *Snapshot, f found) {
	for c := range s.containers {
		for _, g := range c.Given {
			one := cluster.Finding{Code: "volume-kept", Severity: cluster.Note, Object: title(*c), Passing: !g.Lost,
				Text: fmt.Sprintf("its replica keeps the volume %s, which has moved to container %s", g.Volume.Name, g.To),
				Do:   "nothing: it goes when the replica of that container has it"}
			if g.Lost {
				one.Severity, one.Text = cluster.Problem, one.Text+" and may be lost there"
				one.Do = fmt.Sprintf("'vzctl-cluster stop %s' and 'vzctl-cluster failover %[1]s --from replica' bring it back; dropping its kept copies gives it up", c.CTID)
			}
			f(one)
		}
	}
}
