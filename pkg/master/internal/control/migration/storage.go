package migration

import (
	"cmp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// checkStorage says why a migration cannot give c the spec arrived, which is on r.Storage. It returns r.Exclude with the nodes that
// cannot be its target.
func checkStorage(st *store.State, c cluster.Container, arrived cluster.Spec, r Request) (exclude map[string]string, err error) {
	if err := record.RequireFormat(st, cluster.Format5, "migrate --storage"); err != nil {
		return nil, err
	}
	switch name, to := record.Label(c), *r.Storage; {
	case to == c.Spec.SharedStorage() && (to == "" || c.Spec.AllShared()):
		return nil, rpcerr.Refuse("container %s: it is on the storage %s already; leave --storage out", name, cmp.Or(to, cluster.StorageLocal))
	case to == c.Spec.SharedStorage():
		return nil, rpcerr.Refuse("container %s: a part of it is on the storage %s already; migrate it with --storage local first", name, to)
	case c.Spec.Replica != "" && c.Spec.HA:
		return nil, rpcerr.Refuse("container %s: it has high availability with a replica, which cannot hold files of a shared storage; 'set %s --ha no --replica none' first", name, c.CTID)
	case c.Spec.Replica != "":
		return nil, rpcerr.Refuse("container %s: it has a replica, which cannot hold files of a shared storage; %s first", name, cluster.ContainerRef(c.CTID).Do("set --replica none"))
	case c.Spec.HA:
		return nil, rpcerr.Refuse("container %s: it has high availability, which depends on its storage; %s first", name, cluster.ContainerRef(c.CTID).Do("set --ha no"))
	case len(c.SnapshotFiles()) > 0:
		return nil, rpcerr.Refuse("container %s: its snapshots and saved memory cannot change their storage; delete the snapshots, and resume it if it is suspended", name)
	}
	if err := arrived.Validate(); err != nil {
		return nil, err
	}
	return requireAgents(st, c, r, "--storage")
}
