package placement

import (
	"encoding/json"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/pieces"
	"github.com/vzcluster/vzcluster/pkg/rpc"
)

// A node's orders hold the records of all its containers. Placement fills seven eighths of what its agent takes, since records grow.
const (
	maxRecords    = pieces.MaxDirective / 8 * 7
	maxOldRecords = rpc.MaxSend / 8 * 7 // before [cluster.Format6]
)

// recordBytes is about what a container adds to those orders.
func recordBytes(c cluster.Container) int {
	spec, _ := json.Marshal(c.Spec) // it has been stored, or decoded from JSON
	return len(spec) + 2<<10
}

// refuseFullOrders adds the nodes whose orders have no room for c.
func (tx *Txn) refuseFullOrders(c cluster.Container, refuse map[string]string) {
	need := recordBytes(c)
	for node, have := range tx.a.taken.records {
		if have+need <= maxOldRecords || node == c.Node {
			continue
		}
		if n, _ := tx.State().Nodes().Get(node); have+need > maxRecords || n.Info.Features.Format < cluster.Format6 {
			refuse[node] = "its containers' parameters are too large together; use another node, or shorter --user-data"
		}
	}
}
