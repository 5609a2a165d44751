package placement

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Otherwise the removal of a privileged container would free the ID range of another one.
func TestForeignMACHoldsNoIDRange(t *testing.T) {
	for mac, want := range map[string]bool{macAddr("cluster", 1): true, "bc:24:11:00:00:01": false} {
		if slot, ok := slotOf(cluster.Container{Spec: cluster.Spec{Privileged: true, Net: cluster.Network{MAC: mac}}}); ok != want || ok && slot != 1 {
			t.Errorf("%s: slot %d, %v", mac, slot, ok)
		}
	}
}
