package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (f *fake) Failover(_ context.Context, r *vzpb.FailoverRequest) (*vzpb.ContainerResponse, error) {
	return ask[*vzpb.ContainerResponse](f, "Failover", r)
}

func (f *fake) PrepareEvacuation(_ context.Context, r *vzpb.PrepareEvacuationRequest) (*vzpb.PrepareEvacuationResponse, error) {
	return ask[*vzpb.PrepareEvacuationResponse](f, "PrepareEvacuation", r)
}

func TestReplicaCommands(t *testing.T) {
	c := containerResp(web(func(c *cluster.Container) { c.Spec.Replica, c.Replica.Node = "auto", "n2" }))
	c.ReplicaStatusJson = mustJSON(cluster.ReplicaStatus{Node: "n2", Ready: true, Age: 5 * time.Minute, Stale: true, Fault: cluster.ReplicaDiskFull, Problem: "full",
		Kept: []cluster.KeptStatus{{KeptCopy: cluster.KeptCopy{Node: "n3"}, Path: "/vz/kept"}}})
	c.FailoverPlanJson = mustJSON(cluster.FailoverPlan{From: "n1", To: "n2", Source: cluster.FromReplica, Loss: 1500 * time.Millisecond, Unfenced: "no guard"})
	f := newFake(t).says("ListContainers", &vzpb.ListContainersResponse{Containers: []*vzpb.ContainerResponse{c}}, nil).says("Failover", c, nil).
		says("PrepareEvacuation", &vzpb.PrepareEvacuationResponse{Json: mustJSON([]cluster.Prepared{{CTID: "101", Standby: "n2"}})}, nil)
	for line, want := range map[string]string{
		"list -a":                "5m0s,stale",
		"show 101":               "n3:/vz/kept",
		"failover 101 --dry-run": "from n1 to n2 with a replica that lacks at most 2s of writes; that needs --host-is-off",
	} {
		if out := f.run(t, strings.Fields(line)...).ok(t).out; !strings.Contains(out, want) {
			t.Errorf("%s: %q is not in\n%s", line, want, out)
		}
	}
	f.run(t, "failover", "101", "--host-is-off", "--detach").ok(t)
	if req, n := last[*vzpb.FailoverRequest](f); n != 3 || req.DryRun || !req.HostIsOff {
		t.Errorf("%d calls, the last %v", n, req)
	}
	if r := f.run(t, "evacuate", "n1", "--prepare"); r.code != 8 {
		t.Errorf("a replica that fails: %+v", r)
	}
}
