package ha

import (
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Status is the whole answer, out of the same functions that decide when it comes to it.
func Status(st *store.State, seen session.Snapshot, voters int, now time.Time, l session.Leases) cluster.HAStatus {
	meta, _ := st.Meta()
	out := cluster.HAStatus{HASettings: meta.HA, Voters: voters, Takeover: l.Takeover(), Containers: []cluster.HAContainer{}}
	if voters < cluster.MinVoters {
		out.Problems = append(out.Problems, fmt.Sprintf("%d voting masters, and fail-over needs %d", voters, cluster.MinVoters))
	}
	var nodes []cluster.Node
	for n := range st.Nodes().All() {
		nodes = append(nodes, n)
		if r := seen.Nodes[n.Name]; r != nil && n.State == cluster.NodeOnline && len(n.Info.Storage) > 0 &&
			(r.Released != meta.HA.Disarmed || n.Parked != meta.HA.Disarmed) {
			out.Waiting = append(out.Waiting, n.Name)
		} else if n.Parked && !meta.HA.Disarmed {
			out.Problems = append(out.Problems, fmt.Sprintf("node %s is parked: nothing of it is started elsewhere until its agent is back", n.Name))
		}
	}
	var all []cluster.Container
	for c := range st.Containers().All() {
		if c.Spec.HA {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, byPriority)
	for _, c := range all {
		owner, _ := st.Nodes().Get(c.Node)
		one := cluster.HAContainer{CTID: c.CTID, Name: c.Name, Node: c.Node, State: string(c.State), Priority: c.Spec.HAPriority,
			Storage: c.Spec.Storage, Others: []string{}, Last: c.Failover}
		for _, n := range nodes {
			if id := n.Info.StorageID(c.Spec.Storage); n.Name != c.Node && n.State == cluster.NodeOnline && !n.Cordoned && id != "" &&
				id == owner.Info.StorageID(c.Spec.Storage) {
				one.Others = append(one.Others, n.Name)
			}
		}
		// As if the node had just died.
		dead := owner
		dead.State = cluster.NodeOffline
		_, one.Problem, _ = failover.Doomed(c, dead, record.OpenMigration(st.Migrations(), c), seen.LastHeard(c.Node), now, l.Takeover())
		if one.Problem == "" && c.Want == cluster.WantRunning && c.State == cluster.ContainerStopped && c.Failed == c.RunGen {
			one.Problem = c.Reason
		}
		if one.Problem == "" && len(one.Others) == 0 {
			one.Problem = "no other node that is online reaches its storage"
		}
		out.Containers = append(out.Containers, one)
	}
	return out
}
