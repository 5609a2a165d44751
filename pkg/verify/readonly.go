package verify

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// readOnlyRoots finds containers whose file system takes no writes.
func readOnlyRoots(s *Snapshot, f found) {
	for c := range s.containers {
		if counters := s.Counters[c.CTID]; counters == nil || !counters.RootReadOnly {
			continue
		}
		what := "the disk of node " + c.Node
		do := fmt.Sprintf("read the kernel's log on %s, repair its /vz and reboot it", c.Node)
		switch {
		case c.Spec.Storage != "":
			what = fmt.Sprintf("the storage %s on node %s", c.Spec.Storage, c.Node)
			do = fmt.Sprintf("repair the storage and mount it for writing on %s, then 'vzctl-cluster restart %s'", c.Node, c.CTID)
		case c.Spec.Layout == cluster.LayoutImage:
			what = "its image on node " + c.Node
			do = fmt.Sprintf("see that /vz on %s has free space and is writable; 'vzctl-cluster restart %s' then checks the image and mounts it again", c.Node, c.CTID)
		}
		f(cluster.Finding{Code: "root-read-only", Object: title(*c), Text: "its root is read-only: " + what + " is not writable", Do: do})
	}
}
