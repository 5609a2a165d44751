//go:build failpoints

package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// replicating runs a test in a cluster of three nodes that keep replicas.
func replicating(t *testing.T, test func(operator)) {
	operateIn(t, Topology{Masters: 3, Nodes: 3, Shared: true, Replicas: true}, test)
}

func (o operator) call(f func(ctx context.Context, api vzpb.ClusterClient, key string) (any, error)) (out any, err error) {
	key := o.client.key()
	err = o.client.ask(key, func(ctx context.Context, api vzpb.ClusterClient) (err error) {
		out, err = f(ctx, api, key)
		return err
	})
	return out, err
}

func (o operator) replicaOf(name string) (s cluster.ReplicaStatus) {
	o.t.Helper()
	out, err := o.call(func(ctx context.Context, api vzpb.ClusterClient, _ string) (any, error) {
		return api.ListContainers(ctx, &vzpb.ListContainersRequest{Name: name})
	})
	o.ok(err)
	o.ok(json.Unmarshal(out.(*vzpb.ListContainersResponse).Containers[0].ReplicaStatusJson, &s))
	return s
}

func (o operator) change(name string, spec cluster.Spec, fields ...string) (cluster.Container, error) {
	raw, err := json.Marshal(spec)
	o.ok(err)
	return invoke[cluster.Container](o, vzpb.ClusterClient.SetContainer, &vzpb.SetContainerRequest{Name: name, SpecJson: raw, Fields: fields})
}

func (o operator) says(text, want string) {
	o.t.Helper()
	if !strings.Contains(text, want) {
		o.t.Fatalf("%q lacks %q", text, want)
	}
}

func (o operator) reports(code string) {
	o.t.Helper()
	found, err := o.client.verify()
	o.ok(err)
	o.says(fmt.Sprint(found), "{"+code+" ")
}

// copies describes what the hosts really have of a container.
func (o operator) copies(name, want string) {
	o.t.Helper()
	ctid := o.container(name).CTID
	var have []string
	for _, m := range o.machines {
		m.mu.Lock()
		if m.tasks[ctid] != nil {
			have = append(have, m.name+":runs")
		} else if m.disk[ctid] != nil {
			have = append(have, m.name+":stopped")
		}
		if _, ok := m.standby[ctid]; ok {
			have = append(have, m.name+":replica")
		}
		for k := range m.kept {
			if k.CTID == ctid {
				have = append(have, m.name+":kept")
			}
		}
		m.mu.Unlock()
	}
	o.equal("copies of "+name, strings.Join(have, " "), want)
}

func (o operator) breaks(node, call string, err error) {
	m := o.machine(node)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refuses = map[string]error{call: err}
}

func (o operator) downgrade(node string, old bool) {
	o.machine(node).oldAgent = old
	o.do("crash " + node + " 1s; wait 10s")
}

func TestReplicaFollowsItsContainer(t *testing.T) {
	replicating(t, func(o operator) {
		o.do("run db on n1 replica; wait 12s")
		s := o.replicaOf("db")
		o.equal(fmt.Sprintf("status %+v", s), s.Ready && !s.Stale && s.Age < 6*time.Second && s.Rounds > 1 && s.Last.Bytes == 8, true)
		o.do("cut n1 n3; replicate db to n3; wait 30s")
		o.copies("db", "n1:runs n2:replica")
		o.do("heal; settle; wait 5s")
		o.copies("db", "n1:runs n3:replica")
		o.accepted(o.client.migrate("db", "", ""))
		o.do("wait 1s; settle")
		o.copies("db", "n1:replica n3:runs")
		o.says(o.events.String(), "n1: its copy of db becomes a replica")
		o.do("power-off n3; wait 30s")
		o.ok(o.client.setReplica("db", ""))
		o.do("wait 30s")
		o.copies("db", "n1:replica n3:stopped")
		o.do("boot n3; settle; wait 5s")
		o.copies("db", "n3:runs")
	})
}

func TestReplicaPlacement(t *testing.T) {
	replicating(t, func(o operator) {
		for _, n := range []string{"n1", "n2"} {
			o.accepted(invoke[cluster.Node](o, vzpb.ClusterClient.LabelNode, &vzpb.LabelNodeRequest{Name: n, Set: map[string]string{cluster.DomainLabel: "a"}}))
		}
		o.do("run db on n1 replica; run web on n3; run nfs on n1 ha; wait 5s")
		o.copies("db", "n1:runs n3:replica")
		big := cluster.Spec{Resources: cluster.Resources{DiskBytes: 40 << 30}}
		o.accepted(o.change("db", big, cluster.FieldDisk))
		o.do("wait 5s")
		o.refusal("disk")(o.change("web", big, cluster.FieldDisk))
		o.refusal("n1 itself")(nil, o.client.setReplica("db", "n1"))
		o.refusal("unknown")(nil, o.client.setReplica("db", "n9"))
		o.refusal("shared storage")(o.change("nfs", cluster.Spec{Replica: "n2"}, cluster.FieldReplica, cluster.FieldHA))
		o.refusal("more than their sum")(o.change("db", cluster.Spec{MaxDataLoss: 25 * time.Second}, cluster.FieldMaxDataLoss))
		o.refusal("--max-data-loss")(o.change("db", cluster.Spec{HA: true}, cluster.FieldMaxDataLoss, cluster.FieldHA))
		o.refusal("one second")(o.change("db", cluster.Spec{ReplicaInterval: time.Millisecond}, cluster.FieldReplicaInterval))
		o.refusal("--replica none")(invoke[cluster.Migration](o, vzpb.ClusterClient.Migrate, &vzpb.MigrateRequest{Name: "db", Storage: storageName}))
		o.do("migrate db to n3; wait 1s; settle") // twice 40 GiB would not fit
		o.copies("db", "n1:replica n3:runs")
	})
}

func TestReplicaFindings(t *testing.T) {
	replicating(t, func(o operator) {
		o.do("run db on n1 ha replica; replicate db to n2")
		o.breaks("n2", "round", errors.New("write: no space left on device"))
		o.do("wait 40s")
		o.reports("replica-disk-full")
		o.reports("replica-stale")
		o.downgrade("n2", true)
		o.reports("replica-old-agent")
		o.refusal("too old for --replica")(o.client.migrate("db", "n2", ""))
		o.downgrade("n2", false)
		o.do("power-off n2; wait 30s")
		o.reports("replica-node-silent")
		o.accepted(o.remove("n2", true))
		o.machines = slices.Delete(o.machines, 1, 2)
		o.do("wait 5s")
		o.reports("replica-node-removed")
		o.do("replicate db to auto; settle")
		o.copies("db", "n1:runs n3:replica")
		o.equal("the original was disturbed", strings.Contains(o.events.String(), "stands still"), false)
	})
}

func TestReplicasInMaintenance(t *testing.T) {
	replicating(t, func(o operator) {
		prepare := func(undo bool) {
			o.accepted(invoke[[]cluster.Prepared](o, vzpb.ClusterClient.PrepareEvacuation, &vzpb.PrepareEvacuationRequest{Nodes: []string{"n1"}, Undo: undo}))
			o.do("wait 40s")
		}
		for _, m := range o.machines {
			m.mu.Lock()
			m.diskUsed = 900 << 20
			m.mu.Unlock()
		}
		o.run("ballast", "n3", 4, cluster.Spec{})
		o.do("run db on n1 ha replica; replicate db to n3; run web on n1")
		prepare(false)
		o.copies("web", "n1:runs n2:replica")
		prepare(true)
		o.copies("web", "n1:runs")
		prepare(false)

		job := o.succeeds(o.evacuate("n1", nil))
		o.says(fmt.Sprint(job.Warnings), "cannot fail over")
		o.copies("db", "n1:replica n3:runs")
		o.copies("web", "n1:replica n2:runs")
		s, err := invoke[cluster.MaintenanceStatus](o, vzpb.ClusterClient.GetMaintenance, &vzpb.GetMaintenanceRequest{Node: "n1"})
		o.ok(err)
		o.equal("on n1", fmt.Sprint(s.NodeStates, s.Replicas, s.Retained), "map[n1:drained] map[n1:[102]] map[n1:[103]]")
		o.do("outage n1 30s; wait 40s; settle")
		for _, mv := range append(job.Moves, o.succeeds(o.restore("n1", "")).Moves...) {
			m, _ := o.records.View().Migrations().Get(mv.Migration)
			o.equal(fmt.Sprintf("only the difference in %+v", mv), m.Standby && mv.Estimate.Bytes < 300<<20, true)
		}
		o.copies("db", "n1:runs n3:replica")
		o.copies("web", "n1:runs")

		o.succeeds(o.evacuate("n1", &vzpb.MaintenanceOptions{NoRetain: true}))
		o.do("wait 10s")
		o.copies("db", "n2:replica n3:runs")
		o.copies("web", "n2:runs")
	})
}

func TestReplicasLeaveAFullDisk(t *testing.T) {
	replicating(t, func(o operator) {
		o.machine("n1").diskPercent.Store(95)
		o.do("run web on n1; wait 15s")
		o.says(fmt.Sprint(o.succeeds(o.evacuate("n1", nil)).Warnings), "is full")
		o.copies("web", "n2:runs")
		o.machine("n1").diskPercent.Store(0)
	})
}
