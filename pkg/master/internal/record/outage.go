package record

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Stranded says why a container that should run on an offline node has not failed over, as far as the records tell. It is empty for any other.
func Stranded(st *store.State, c cluster.Container, owner cluster.Node, now time.Time) string {
	if owner.State != cluster.NodeOffline || c.Want != cluster.WantRunning && !c.Reboot || c.Adopt ||
		c.State != cluster.ContainerRunning && c.State != cluster.ContainerStopped {
		return ""
	}
	meta, _ := st.Meta()
	switch _, obstacle, _ := failover.Doomed(c, owner, OpenMigration(st.Migrations(), c), now, now, 0); {
	case !c.Spec.HA:
		return "it has no high availability"
	case meta.HA.Disarmed:
		return "failover is disarmed"
	case obstacle != "":
		return obstacle
	case c.Diagnostic.OrLegacy(c.Reason).Code == cluster.CodeContainerDown:
		return c.Reason
	}
	return "it has not failed over yet"
}
