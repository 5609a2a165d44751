package placement

import (
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// CheckHA refuses what could not be started elsewhere. node is where the container is, or goes.
func CheckHA(tx *store.Tx, spec cluster.Spec, node string, voters int) error {
	if !spec.HA {
		return nil
	}
	if voters < cluster.MinVoters {
		return rpcerr.Refuse("high availability needs %d voting masters, there are %d: with fewer the loss of one loses the quorum; "+
			"add masters ('master list' shows them), or leave --ha out", cluster.MinVoters, voters)
	}
	if spec.Replica != "" {
		return nil
	}
	n, _ := tx.Nodes().Get(node)
	id := n.Info.StorageID(spec.Storage)
	tx.Nodes().Watch()
	for range tx.State().Nodes().Where(func(o *cluster.Node) bool { return id != "" && o.Name != node && o.Info.StorageID(spec.Storage) == id }) {
		return nil
	}
	return diag.Mark(cluster.CodeNoRoom, cluster.Ref{},
		rpcerr.Refuse("high availability: no node but %s reaches the storage %s; 'node show' lists what each reaches", node, spec.Storage))
}
