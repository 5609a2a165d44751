package provision

import (
	"errors"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
)

// replicaNode keeps a new container off the node that is named for its replica.
func replicaNode(r Request) map[string]string {
	if node := r.Spec.Replica; node != "" && node != cluster.ReplicaAuto && r.On == "" && r.Task.Kind == "" {
		return map[string]string{node: "named for its replica"}
	}
	return nil
}

// admitReplica places a new container's replica. The spec of a clone or a restored backup was written for another container, and
// perhaps another cluster, so its replica goes wherever and whenever there is room.
func admitReplica(tx *placement.Txn, c *cluster.Container) error {
	err := tx.AdmitReplica(c, cluster.Spec{})
	if invalid := new(*cluster.InvalidError); err == nil || !c.Task.Open || errors.As(err, invalid) {
		return err
	}
	c.Spec.Replica = cluster.ReplicaAuto
	return nil
}
