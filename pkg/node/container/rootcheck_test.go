package container

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestOutgrownTrustsTheLastFigureOnlyWithoutAWalk(t *testing.T) {
	c := cluster.Container{CTID: "101", Spec: cluster.Spec{Resources: cluster.Resources{DiskBytes: 1 << 20}}}
	for limit, want := range map[time.Duration]int{0: 1, time.Minute: 0} {
		if found, err := outgrown(t.Context(), c, t.TempDir(), 2<<20, limit); err != nil || len(found) != want {
			t.Errorf("with %v for the walk: %v, %v; want %d blockers", limit, found, err, want)
		}
	}
}
