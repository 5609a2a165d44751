//go:build failpoints

package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// probed runs a test on nodes whose health checks it decides. A restart at the end clears the containers' findings.
func probed(t *testing.T, nodes int, test func(*guests)) {
	operateIn(t, Topology{Masters: 3, Nodes: nodes, Shared: true, Replicas: true}, func(o operator) {
		g := &guests{operator: o, broken: map[string]bool{}}
		for i := range nodes {
			node := fmt.Sprint("n", i+1)
			m := o.machine(node)
			m.mu.Lock()
			m.prober = guestsOn{g, node}
			m.mu.Unlock()
			o.do("crash " + node + " 1s; wait 5s; settle")
		}
		test(g)
		o.do("settle")
		for c := range g.records.View().Containers().All() {
			if c.Unhealthy.Migration != "" {
				o.do("stop " + c.Name + "; start " + c.Name + "; settle")
			}
		}
	})
}

func TestQueuedMovesHeedThePause(t *testing.T) {
	probed(t, 2, func(g *guests) {
		const all = "a b c d"
		for name := range strings.FieldsSeq(all) {
			g.run(name, "n1", 1, cluster.Spec{HealthCheck: "ask", HealthWait: time.Second})
		}
		g.accepted(g.call(func(ctx context.Context, api vzpb.ClusterClient, key string) (any, error) {
			return api.SetMigrationLimits(ctx, &vzpb.SetMigrationLimitsRequest{OpKey: key, Inbound: 1, Outbound: 6})
		}))
		g.fail("n2", all, true)
		g.accepted(g.evacuate("n1", nil))
		g.paused("n1", "evacuate n1 --resume")
		g.equal("moved", len(strings.Fields(g.on("n2"))), 1)
		for name := range strings.FieldsSeq(all) {
			g.equal("the lock of "+name, g.container(name).Migration, "")
		}
		g.fail("n2", all, false)
		g.ended(g.control("n1", "resume"))
		g.equal("left", g.on("n1"), "")
		g.succeeds(g.restore("n1", "skip"))
	})
}

func TestShutdownEndsAPauseForHealth(t *testing.T) {
	probed(t, 2, func(g *guests) {
		for _, name := range []string{"a", "b", "c"} {
			g.run(name, "n1", 1, cluster.Spec{HealthCheck: "ask", HealthWait: time.Second})
		}
		g.fail("n2", "a b c", true)
		g.accepted(g.evacuate("n1", &vzpb.MaintenanceOptions{Parallel: 1}))
		job := g.paused("n1", "evacuate n1 --resume")
		api, done := g.shutdownClient("n1")
		defer done()
		g.accepted(api.EvacuateSelf(g.ctx, &vzpb.EvacuateSelfRequest{OpKey: g.client.key(), Node: "n1", Fallback: "leave", DeadlineNs: int64(time.Minute)}))
		g.ended(job, nil)
		g.equal("left", g.on("n1"), "")
		g.succeeds(g.restore("n1", "skip"))
	})
}

func TestShutdownKeepsThePauseOfOtherNodes(t *testing.T) {
	probed(t, 3, func(g *guests) {
		for name, node := range map[string]string{"a": "n1", "b": "n2", "c": "n2"} {
			g.run(name, node, 1, cluster.Spec{HealthCheck: "ask", HealthWait: time.Second})
		}
		g.fail("n3", "a b c", true)
		g.accepted(g.evacuate("n1,n2", &vzpb.MaintenanceOptions{Parallel: 1}))
		g.paused("n1", "evacuate n1 --resume")
		api, done := g.shutdownClient("n1")
		defer done()
		g.accepted(api.EvacuateSelf(g.ctx, &vzpb.EvacuateSelfRequest{OpKey: g.client.key(), Node: "n1", Fallback: "leave", DeadlineNs: int64(time.Minute)}))
		g.paused("n1", "evacuate n1 --resume")
		g.fail("n3", "a b c", false)
		g.ended(g.control("n1", "resume"))
		g.succeeds(g.restore("n1", "skip"))
		g.succeeds(g.restore("n2", "skip"))
	})
}

// Its moves are more than one transaction can compare.
func TestLargeJobPausesForHealth(t *testing.T) {
	probed(t, 2, func(g *guests) {
		spec := cluster.Spec{Template: "t", HealthCheck: "ask", HealthWait: time.Second, Resources: cluster.Resources{CPUMilli: 10, MemoryBytes: 32 << 20, DiskBytes: 128 << 20}}
		for i := range 130 {
			g.ok(g.createSpec(fmt.Sprint("c", i), "n1", spec, false))
		}
		g.do("settle")
		for i := range 130 {
			g.accepted(invoke[cluster.Container](g.operator, vzpb.ClusterClient.StartContainer, &vzpb.ContainerOpRequest{Name: fmt.Sprint("c", i)}))
		}
		g.do("settle")
		job, err := g.evacuate("n1", nil)
		g.ok(err)
		for job.State.Open() && job.Count(cluster.MoveDone) < 126 {
			time.Sleep(100 * time.Millisecond)
			job, _ = g.records.View().Maintenance().Get(job.ID)
		}
		left := g.on("n1")
		g.fail("n2", left, true)
		g.paused("n1", "evacuate n1 --resume")
		g.fail("n2", left, false)
		g.ended(g.control("n1", "resume"))
		g.succeeds(g.restore("n1", "skip"))
	})
}

func TestFailoverAwaitsNoHealthCheck(t *testing.T) {
	probed(t, 3, func(g *guests) {
		g.run("a", "n1", 3, cluster.Spec{HealthCheck: "ask", HealthWait: 10 * time.Minute})
		g.run("b", "n2", 3, cluster.Spec{HealthCheck: "ask", HealthWait: 10 * time.Minute})
		g.run("db", "n3", 6, cluster.Spec{HA: true, Storage: storageName})
		g.fail("n2", "a", true)
		g.fail("n1", "b", true)
		g.do("wait 10s; power-off n3; wait 60s")
		db := g.container("db")
		g.equal("db is on "+db.Node+": "+db.Reason, db.Node != "n3" && db.State == cluster.ContainerRunning && g.migration("1").Checking(), true)
		g.fail("n2", "a", false)
		g.fail("n1", "b", false)
		g.do("boot n3")
	})
}

func TestFailingCheckStopsNoReplica(t *testing.T) {
	probed(t, 3, func(g *guests) {
		g.do("run db on n1 replica; wait 12s")
		g.accepted(g.change("db", cluster.Spec{HealthCheck: "ask", HealthWait: 10 * time.Minute}, cluster.FieldHealthCheck, cluster.FieldHealthWait))
		g.fail("n2", "db", true)
		g.fail("n3", "db", true)
		m := g.move("db", "", func() {
			g.do("wait 60s")
			s := g.replicaOf("db")
			g.equal(fmt.Sprintf("%+v", s), s.Ready && s.Age < 10*time.Second, true)
			g.refusal("its health check ends within 10m")(g.call(func(ctx context.Context, api vzpb.ClusterClient, key string) (any, error) {
				return api.CancelJob(ctx, &vzpb.CancelJobRequest{OpKey: key, Id: "migration/" + g.container("db").Migration})
			}))
			g.fail("n2", "db", false)
			g.fail("n3", "db", false)
		})
		g.equal("health", m.Health.State, cluster.HealthPassed)
	})
}
