package verify

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Agents report one flag for the root and all volumes.
func TestReadOnlyVolumeIsNotBlamedOnTheHost(t *testing.T) {
	for first, v := range map[string]cluster.Volume{"see that /vz": {Layout: cluster.LayoutImage}, "repair the storage": {Storage: "nfs"}} {
		s := healthy()
		v.Name = "data"
		s.Containers[0].Spec.Volumes, s.Counters = []cluster.Volume{v}, map[string]*cluster.Counters{"101": {RootReadOnly: true}}
		var f cluster.Finding
		if readOnlyRoots(&s, func(found cluster.Finding) { f = found }); !strings.Contains(f.Text, "or a volume") || !strings.HasPrefix(f.Do, first) || !strings.Contains(f.Do, "restart 101") {
			t.Errorf("%s: %s", f.Text, f.Do)
		}
	}
}
