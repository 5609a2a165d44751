package ha

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Outlook is where a container could be started when its turn has come, or why nowhere. See [cluster.HAContainer].
type Outlook struct {
	Node     string // on which it was then
	Others   []string
	NoTarget string
	Cause    cluster.StuckCause
	Relaxed  []cluster.RuleKind
	Room     []scheduler.Step
}

// Status is the whole answer. outlooks are by CTID.
func Status(st *store.State, outlooks map[string]Outlook, seen session.Snapshot, voters int, now time.Time, l session.Leases) cluster.HAStatus {
	meta, _ := st.Meta()
	out := cluster.HAStatus{HASettings: meta.HA, Voters: voters, Takeover: l.Takeover(), Containers: []cluster.HAContainer{}}
	if voters < cluster.MinVoters {
		out.Problems = append(out.Problems, fmt.Sprintf("%d voting masters, and fail-over needs %d", voters, cluster.MinVoters))
	}
	for n := range st.Nodes().All() {
		if r := seen.Nodes[n.Name]; r != nil && n.State == cluster.NodeOnline && (r.Released != meta.HA.Disarmed || n.Parked != meta.HA.Disarmed) &&
			(len(n.Info.Storage) > 0 || n.Info.Replicas && guards(st, n.Name)) {
			out.Waiting = append(out.Waiting, n.Name)
		} else if n.Parked && !meta.HA.Disarmed {
			out.Problems = append(out.Problems, fmt.Sprintf("node %s is parked: nothing of it is started elsewhere until its agent is back", n.Name))
		}
	}
	states := map[string]cluster.NodeState{}
	for n := range st.Nodes().Values() {
		states[n.Name] = n.State
	}
	out.Containers = slices.Grow(out.Containers, len(outlooks))
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Spec.HA }) {
		o := outlooks[c.CTID]
		if o.Node != c.Node {
			o = Outlook{}
		}
		one := cluster.HAContainer{CTID: c.CTID, Name: c.Name, Node: c.Node, State: string(c.Status(states[c.Node])), Priority: c.Spec.HAPriority, Storage: c.Spec.Storage, Last: c.Failover,
			Others: append([]string{}, o.Others...), NoTarget: o.NoTarget, Cause: o.Cause, Relaxed: o.Relaxed, MakeRoom: len(o.Room) > 0, Unchecked: o.Node == ""}
		if c.Spec.Replica != "" {
			one.Replica = seen.ReplicaStatus(st, c, now, l)
		}
		if one.Problem = Hindrance(st, c, seen, now, l); one.Problem == "" && c.StartFailed() {
			one.Problem = c.Reason
		}
		one.Problem = cmp.Or(one.Problem, one.NoTarget)
		out.Containers = append(out.Containers, one)
	}
	slices.SortFunc(out.Containers, func(a, b cluster.HAContainer) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(len(a.CTID), len(b.CTID)), cmp.Compare(a.CTID, b.CTID))
	})
	return out
}

// Hindrance says why no failover of c would begin if its node had just died; empty if one would.
func Hindrance(st *store.State, c cluster.Container, seen session.Snapshot, now time.Time, l session.Leases) string {
	dead, _ := st.Nodes().Get(c.Node)
	dead.State = cluster.NodeOffline
	_, why, _ := failover.Doomed(c, dead, record.OpenMigration(st.Migrations(), c), seen.LastHeard(c.Node), now, l.Takeover())
	return why
}

// guards tells whether a node has a container with high availability.
func guards(st *store.State, node string) bool {
	for c := range st.ContainersOn(node) {
		if c.Spec.HA {
			return true
		}
	}
	return false
}
