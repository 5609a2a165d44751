package verify

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// outage is the cause of what follows from a node being offline; none if it is not.
func (s *Snapshot) outage(nodes ...string) cluster.Diagnostic {
	for _, name := range nodes {
		if n, _ := s.node(name); n.State == cluster.NodeOffline {
			d := cluster.Diagnose(cluster.CodeNodeOffline, cluster.NodeRef(name))
			if n.Maintenance.State == cluster.NodeDrained {
				d.Action = cluster.Diagnose(cluster.CodeNodeDrained, d.Object).Action
			}
			return d
		}
	}
	return cluster.Diagnostic{}
}

// containersDown says of each container that should run on an offline node why no other node has started it.
func containersDown(s *Snapshot, f found) {
	obstacles := map[string]string{}
	if ha := s.HA; ha != nil {
		for _, c := range ha.Containers {
			switch obstacles[c.CTID] = c.Problem; {
			case ha.Disarmed:
				obstacles[c.CTID] = "failover is disarmed"
			case ha.Voters < cluster.MinVoters:
				obstacles[c.CTID] = "too few masters vote"
			}
		}
	}
	for c := range s.containers {
		cause := s.outage(c.Node)
		if cause.Code == "" || c.Want != cluster.WantRunning && !c.Reboot || c.Adopt || c.State != cluster.ContainerRunning && c.State != cluster.ContainerStopped {
			continue
		}
		why, passing := "it has no high availability", false
		switch obstacle := obstacles[c.CTID]; {
		case c.Spec.HA && obstacle != "":
			why = "its high availability cannot start it elsewhere: " + obstacle
		case c.Spec.HA:
			why, passing = "it has not failed over yet", true
		}
		f(cluster.Finding{Code: cluster.CodeContainerDown, Object: title(*c), Cause: cause, Passing: passing,
			Text: fmt.Sprintf("its node %s is offline, and %s", c.Node, why),
			Do:   fmt.Sprintf("bring the node back, or see 'vzctl-cluster failover %s --dry-run'", c.CTID)})
	}
}
