package master

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Another container with its ID range would block its adoption.
func TestForgottenContainerKeepsItsIDRange(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		lost := w.container(w.running(c, "db", "n2"))
		w.stop("n2")
		w.settle(30 * time.Second)
		w.succeeds(c.RemoveNode(w.ctx, &vzpb.RemoveNodeRequest{OpKey: w.opKey(), Name: "n2", Force: true}))
		w.running(c, lost.CTID, "n1") // as when its backup is restored
		w.succeeds(c.DestroyContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: lost.CTID, Force: true}))
		w.settle(5 * time.Second)
		if next := w.container(w.running(c, "next", "n1")); next.IDBase == lost.IDBase {
			w.t.Errorf("both have the IDs from %d", lost.IDBase)
		}
	})
}

func TestForgottenIDRangeOutlastsAPrivilegedContainer(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		lost := w.container(w.running(c, "db", "n2"))
		w.stop("n2")
		w.settle(30 * time.Second)
		w.succeeds(c.RemoveNode(w.ctx, &vzpb.RemoveNodeRequest{OpKey: w.opKey(), Name: "n2", Force: true}))
		w.succeeds(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: lost.CTID, SpecJson: spec(func(s *cluster.Spec) { s.Privileged = true })}))
		w.settle(5 * time.Second)
		w.succeeds(c.DestroyContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: lost.CTID, Force: true}))
		w.settle(5 * time.Second)
		if next := w.container(w.running(c, "next", "n1")); next.IDBase == lost.IDBase {
			w.t.Errorf("both have the IDs from %d", lost.IDBase)
		}
	})
}

func TestAdoptedCopyNamesItsFailover(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		w.adoptKept(c, cluster.Network{})
		if why := w.container("900").Reason; strings.Contains(why, "restore") || !strings.Contains(why, "failover 900 --from COPY --host-is-off") {
			w.t.Error(why)
		}
	})
}
