package verify

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// readOnlyRoots finds containers with a file system that takes no writes. Agents do not say which, so the host's reboot is the last advice.
func readOnlyRoots(s *Snapshot, f found) {
	for c := range s.containers {
		if counters := s.Counters[c.CTID]; counters == nil || !counters.RootReadOnly {
			continue
		}
		var places, repairs []string
		add := func(place, repair string) {
			if !slices.Contains(places, place) {
				places, repairs = append(places, place), append(repairs, repair)
			}
		}
		onDisk := false
		for _, v := range c.Spec.AllVolumes() {
			switch {
			case v.Storage != "":
				add(fmt.Sprintf("the storage %s on node %s", v.Storage, c.Node),
					fmt.Sprintf("repair the storage %s and mount it for writing on %s, then 'vzctl-cluster restart %s'", v.Storage, c.Node, c.CTID))
			case v.Layout == cluster.LayoutImage:
				add("its image on node "+c.Node,
					fmt.Sprintf("see that /vz on %s has free space and is writable; 'vzctl-cluster restart %s' then checks the image and mounts it again", c.Node, c.CTID))
			default:
				onDisk = true
			}
		}
		if onDisk {
			add("the disk of node "+c.Node, fmt.Sprintf("read the kernel's log on %s, repair its /vz and reboot it", c.Node))
		}
		what := "its root"
		if len(c.Spec.Volumes) > 0 {
			what += " or a volume"
		}
		f(cluster.Finding{Code: "root-read-only", Object: title(*c), Text: what + " is read-only: " + strings.Join(places, " or ") + " is not writable",
			Do: strings.Join(repairs, ". Only if that does not help, ")})
	}
}
