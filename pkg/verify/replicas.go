package verify

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// replicaAdvice is what to do about each fault. The code of its finding is "replica-" and the fault.
var replicaAdvice = map[cluster.ReplicaFault]string{
	cluster.ReplicaUnplaced:    "free disk on a node outside its failure domain, or add one",
	cluster.ReplicaNodeRemoved: "have that node join again",
	cluster.ReplicaNodeSilent:  "bring that node back",
	cluster.ReplicaOldAgent:    "upgrade that agent",
	cluster.ReplicaDiskFull:    "free space there",
	cluster.ReplicaFailing:     "see the logs of both agents",
	cluster.ReplicaFilling:     "wait for the round",
}

// replicas finds containers whose replica is missing, is not kept current, or would fail with the original.
func replicas(s *Snapshot, f found) {
	for c := range s.containers {
		r := s.Replicas[c.CTID]
		if r == nil || c.Adopt || c.Missing || c.State != cluster.ContainerRunning && c.State != cluster.ContainerStopped {
			continue
		}
		move, what := fmt.Sprintf("'vzctl-cluster set %s --replica NODE' moves the replica", c.CTID), "its replica"
		if r.Node != "" {
			what += " on " + r.Node
		}
		if r.Fault != "" {
			one := cluster.Finding{Code: "replica-" + string(r.Fault), Object: title(*c), Passing: true, Text: what + ": " + r.Problem,
				Cause: s.outage(c.Node, r.Node), Do: replicaAdvice[r.Fault] + "; " + move}
			if r.Fault == cluster.ReplicaFilling && !c.Spec.HA {
				one.Severity = cluster.Note
			}
			if i := slices.IndexFunc(c.Kept, func(k cluster.KeptCopy) bool { return k.Standby && !k.Drop }); i >= 0 && r.Fault == cluster.ReplicaUnplaced {
				one.Do = fmt.Sprintf("if you do not need the kept replica, 'vzctl-cluster drop-kept %s --node %s'", c.CTID, c.Kept[i].Node)
			}
			f(one)
		}
		if r.Stale {
			text := fmt.Sprintf("%s is %v old, with a round due every %v", what, r.Age.Round(time.Second), c.Spec.ReplicaEvery())
			if c.Spec.MaxDataLoss > 0 {
				text += fmt.Sprintf(" and --max-data-loss %v", c.Spec.MaxDataLoss)
			}
			f(cluster.Finding{Code: "replica-stale", Object: title(*c), Text: text, Cause: s.outage(c.Node, r.Node),
				Do: fmt.Sprintf("'vzctl-cluster show %s' has the last round; none runs during a migration", c.CTID)})
		}
		owner, _ := s.node(c.Node)
		other, _ := s.node(r.Node)
		if domain := c.Spec.SharedDomain(owner.Node, other.Node); domain != "" && c.Spec.Replica != "" {
			f(cluster.Finding{Code: "replica-domain", Object: title(*c), Passing: true, Text: fmt.Sprintf("%s shares the failure domain %s with %s", what, domain, c.Node), Do: move})
		}
		if c.HAPending && c.Spec.Replica != "" && c.Want == cluster.WantRunning {
			f(cluster.Finding{Code: "ha-pending", Object: title(*c), Passing: true, Text: "node " + c.Node + " does not guard it, so it would not fail over",
				Do: "see the log of its agent"})
		}
	}
}

func keptCopies(s *Snapshot, f found) {
	for c := range s.containers {
		for _, k := range cmp.Or(s.Replicas[c.CTID], &cluster.ReplicaStatus{}).Kept {
			do := fmt.Sprintf("save what you need from it, then 'vzctl-cluster drop-kept %s --node %s'", c.CTID, k.Node)
			if owner, _ := s.node(c.Node); c.Missing || c.Adopt || c.Replica.Promote || c.StartFailed() || !owner.State.Reporting() {
				do = fmt.Sprintf("keep it while the container's own files are out of reach; see 'vzctl-cluster copies %s'", c.CTID)
			}
			if !k.Drop {
				f(cluster.Finding{Code: "kept-copy", Severity: cluster.Note, Object: title(*c),
					Text: fmt.Sprintf("a copy that may have writes which it lacks is kept since %s: %s", day(k.At), k.Where()),
					Do:   do})
			}
		}
	}
}

// strayStandby finds replicas and kept copies of containers that the records have never known.
func strayStandby(s *Snapshot, f found) {
	known := map[string]bool{}
	for c := range s.containers {
		known[c.CTID] = true
	}
	for _, n := range s.Nodes {
		for _, name := range n.Standby {
			if !known[name.CTID] && name.Epoch != 0 && !s.Gone[name.CTID].Condemns(name.Epoch) && s.reporting(n) {
				f(cluster.Finding{Code: "orphan", Object: "container " + name.CTID, Passing: true,
					Text: fmt.Sprintf("node %s has a replica or a kept copy that no record explains (epoch %d)", n.Name, name.Epoch),
					Do:   orphanAdvice(name.CTID)})
			}
		}
	}
}
