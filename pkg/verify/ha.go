package verify

import (
	"cmp"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// relaxAdvice is for a container that only its rules keep from another node.
func relaxAdvice(c cluster.HAContainer) string {
	if c.Cause != cluster.StuckByRules {
		return ""
	}
	return "; 'vzctl-cluster placement set relax=RULE' lets a failover break that rule"
}

// highAvailability finds containers that are to outlive their node, and would not.
func highAvailability(s *Snapshot, f found) {
	if s.HA == nil || len(s.HA.Containers) == 0 {
		return
	}
	if s.HA.Voters < cluster.MinVoters {
		f(cluster.Finding{Code: "ha-voters", Object: "cluster",
			Text: fmt.Sprintf("%d masters vote, and fail-over needs %d: %d containers with high availability would stay down with their nodes", s.HA.Voters, cluster.MinVoters, len(s.HA.Containers)),
			Do:   "start more masters with --join; 'vzctl-cluster master list' shows who votes"})
	}
	if s.HA.Disarmed {
		f(cluster.Finding{Code: "ha-disarmed", Severity: cluster.Note, Object: "cluster", Text: "fail-over was disarmed on " + day(s.HA.Changed) + reason(s.HA.Reason) + ": nothing is started elsewhere",
			Do: "'vzctl-cluster ha arm' when the work is done"})
	}
	for _, c := range s.HA.Containers {
		if r := c.Replica; c.Unchecked {
			continue
		} else if r != nil {
			if len(c.Others) == 0 && r.Ready && !r.Stale { // else that is said of the replica
				f(cluster.Finding{Code: "ha-alone", Object: title(cluster.Container{CTID: c.CTID, Name: c.Name}), Cause: s.outage(c.Node, r.Node),
					Text: fmt.Sprintf("node %s has its replica, and could not start it now: %s", r.Node, c.NoTarget),
					Do:   fmt.Sprintf("restore that node or make room there, or 'vzctl-cluster set %s --replica NODE'", c.CTID) + relaxAdvice(c)})
			}
		} else if len(c.Others) == 0 {
			f(cluster.Finding{Code: "ha-alone", Object: title(cluster.Container{CTID: c.CTID, Name: c.Name}), Cause: s.outage(c.Node),
				Text: fmt.Sprintf("no node but %s can run it now: %s", c.Node, cmp.Or(c.NoTarget, "none that is online and not cordoned reaches the storage "+c.Storage)),
				Do:   fmt.Sprintf("make room on a node that reaches its storage, bring such a node back ('vzctl-cluster node list'), or start another one with --shared-storage %s=PATH", c.Storage) + relaxAdvice(c)})
		}
	}
}
