package ha

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Status is the whole answer, out of the same functions that decide when it comes to it.
func Status(tx *placement.Txn, seen session.Snapshot, voters int, now time.Time, l session.Leases) cluster.HAStatus {
	st := tx.State()
	meta, _ := st.Meta()
	out := cluster.HAStatus{HASettings: meta.HA, Voters: voters, Takeover: l.Takeover(), Containers: []cluster.HAContainer{}}
	if voters < cluster.MinVoters {
		out.Problems = append(out.Problems, fmt.Sprintf("%d voting masters, and fail-over needs %d", voters, cluster.MinVoters))
	}
	for n := range st.Nodes().All() {
		if r := seen.Nodes[n.Name]; r != nil && n.State == cluster.NodeOnline && (len(n.Info.Storage) > 0 || n.Info.Replicas && guards(st, n.Name)) &&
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
	outlooks := rehearse(tx, all, func(c cluster.Container) (failover.Promotion, error) { return unattended(st, c, seen, now, l) })
	for _, c := range all {
		owner, _ := st.Nodes().Get(c.Node)
		one := cluster.HAContainer{CTID: c.CTID, Name: c.Name, Node: c.Node, State: string(c.Status(owner.State)), Priority: c.Spec.HAPriority,
			Storage: c.Spec.Storage, Others: append([]string{}, outlooks[c.CTID].nodes...), NoTarget: outlooks[c.CTID].refusal, Last: c.Failover}
		if c.Spec.Replica != "" {
			one.Replica = seen.ReplicaStatus(st, c, now, l)
		}
		// As if the node had just died.
		dead := owner
		dead.State = cluster.NodeOffline
		_, one.Problem, _ = failover.Doomed(c, dead, record.OpenMigration(st.Migrations(), c), seen.LastHeard(c.Node), now, l.Takeover())
		if one.Problem == "" && c.StartFailed() {
			one.Problem = c.Reason
		}
		one.Problem = cmp.Or(one.Problem, one.NoTarget)
		out.Containers = append(out.Containers, one)
	}
	return out
}

// guards tells whether a node has a container with high availability.
func guards(st *store.State, node string) bool {
	return slices.ContainsFunc(slices.Collect(st.ContainersOn(node)), func(c cluster.Container) bool { return c.Spec.HA })
}

// outlook is where a container could be started when its turn has come, or why nowhere.
type outlook struct {
	nodes   []string
	refusal string
}

// rehearse places the containers, which are in the order of their priority, as failovers would: first those of the nodes that are silent
// already, and then, beside these, those of each other node as if it alone had died. The transaction must not be stored.
func rehearse(tx *placement.Txn, all []cluster.Container, from func(cluster.Container) (failover.Promotion, error)) map[string]outlook {
	outlooks, byNode := map[string]outlook{}, map[string][]cluster.Container{}
	place := func(c cluster.Container) {
		var to cluster.Node
		p, err := from(c)
		r := placement.Request{Container: c, Node: p.To}
		if err == nil {
			to, err = tx.Choose(r)
		}
		if err != nil {
			outlooks[c.CTID] = outlook{refusal: rpcerr.Message(err)}
			return
		}
		if outlooks[c.CTID] = (outlook{nodes: []string{p.To}}); p.To == "" {
			outlooks[c.CTID] = outlook{nodes: tx.Eligible(r)}
		}
		if c.Node = to.Name; c.Want == cluster.WantRunning {
			tx.Hold(c)
		}
	}
	for _, c := range all {
		if owner, _ := tx.State().Nodes().Get(c.Node); owner.State.Reporting() {
			byNode[c.Node] = append(byNode[c.Node], c)
		} else {
			place(c)
		}
	}
	for owner := range tx.State().Nodes().Where(func(n *cluster.Node) bool { return len(byNode[n.Name]) > 0 }) {
		dead := owner
		dead.State = cluster.NodeOffline
		tx.AssumeNode(dead)
		for _, c := range byNode[owner.Name] {
			place(c)
		}
		tx.AssumeNode(owner)
		for _, c := range byNode[owner.Name] {
			tx.Release(c.CTID)
		}
	}
	return outlooks
}
