package verify

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// givenVolumes finds volumes that only the replica of their former container has a standby copy of.
func givenVolumes(s *Snapshot, f found) {
	for _, c := range s.Containers {
		for _, g := range c.Given {
			one := cluster.Finding{Code: "volume-kept", Severity: cluster.Note, Object: title(c), Passing: !g.Lost,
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

// setAsideOnStorage finds files on shared storage that were in the way of a new container.
func setAsideOnStorage(s *Snapshot, f found) {
	told := map[string]bool{}
	for _, n := range s.Nodes {
		for _, path := range cmp.Or(n.Live, &cluster.NodeLive{}).SetAside {
			if name := filepath.Base(path); !told[name] {
				told[name] = true
				f(cluster.Finding{Code: "set-aside", Severity: cluster.Note, Object: "node " + n.Name,
					Text: path + " has files that were in the way of a container with the same CTID", Do: "save what you need from it, then delete that directory"})
			}
		}
	}
}
