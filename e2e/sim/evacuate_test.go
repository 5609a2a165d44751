package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// TestEvacuationInterrupted interrupts an evacuation at each step of a move. A second run must finish, and a restore undo both.
func TestEvacuationInterrupted(t *testing.T) {
	points := []string{"leader leader.call.after", "n1 source.preflight.before", "n2 target.reserve.after", "n1 source.arm.after", "n1 source.freeze.after",
		"n1 source.dump.after", "n2 target.restore.after", "n2 target.release.before", "n2 target.release.after", "n1 source.destroy.before"}
	for _, fault := range []string{"crash leader 20s", "outage n2 40s", "pause", "cancel"} {
		for _, at := range points {
			host, point, _ := strings.Cut(at, " ")
			t.Run(strings.Fields(fault)[0]+"/"+point, func(t *testing.T) {
				operate(t, 3, func(o operator) { o.interrupt(host, point, fault) })
			})
		}
	}
}

func (o operator) interrupt(host, point, fault string) {
	o.do("run a on n1; run b on n1; run c on n1; create off on n1; settle")
	fired := make(chan error, 1)
	o.at(host, point, func() (err error) {
		if fault == "pause" || fault == "cancel" {
			_, err = o.control("n1", fault)
		} else {
			err = (&script{o.World}).run(fault)
		}
		fired <- err
		return nil
	})
	job, err := o.evacuate("n1", &vzpb.MaintenanceOptions{Parallel: 1})
	o.until("the fault", func() bool { return len(fired) > 0 })
	o.ok(<-fired)
	if fault == "pause" {
		begun := o.records.View().Migrations().Len()
		o.do("wait 20s")
		o.equal("migrations after a pause", o.records.View().Migrations().Len(), begun)
		o.equal("paused node", o.node("n1").Maintenance.State, cluster.NodeDraining)
		o.accepted(o.control("n1", "resume"))
	}
	job = o.ended(job, err)
	switch {
	case fault == "cancel":
		o.equal("job", job.State, cluster.JobCancelled)
		o.equal("node", o.node("n1").Maintenance.State, cluster.NodeIncomplete)
	case strings.HasPrefix(fault, "outage") && strings.HasPrefix(point, "target.release"):
		o.equal("left behind when the target died after the commit", o.on("n1"), "")
	default:
		o.equal("job "+job.Reason, job.State, cluster.JobDone)
	}
	o.do("restore; settle")
	o.succeeds(o.evacuate("n1", nil))
	o.equal("on n1", o.on("n1"), "")
	o.equal("node", o.node("n1").Maintenance.State, cluster.NodeDrained)
	o.succeeds(o.restore("n1", cluster.RestoreToOrigin))
	o.equal("on n1", o.on("n1"), "a b c off")
}

func TestEvacuationRefusals(t *testing.T) {
	operate(t, 2, func(o operator) {
		o.run("a", "n1", 5, cluster.Spec{})
		o.run("b", "n2", 5, cluster.Spec{})
		o.refusal("memory")(o.evacuate("n1", nil))
		o.refusal("no other node")(o.evacuate("n1,n2", nil))
		o.refusal("named twice")(o.evacuate("n1,n1", nil))
		o.refusal("unknown")(o.evacuate("n9", nil))
		o.refusal("not a policy")(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "kill"}))
		o.refusal("unknown")(o.evacuate("n1", &vzpb.MaintenanceOptions{Overrides: map[string]string{"z": "stop"}}))
		o.refusal("was not evacuated")(o.restore("n1", ""))
		o.refusal("window")(o.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1"}, Window: "01:00-25:00"}))
		o.ok(o.create("fits", "n1", 3, cluster.Spec{})) // no refused plan has left a cordon in the scheduler
		o.do("kill n2; wait 30s")
		o.refusal("offline")(o.evacuate("n2", nil))
		o.refusal("no other node")(o.evacuate("n1", nil))
	})
}

func TestStoredPlan(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1; run b on n1")
		plan, err := o.request(&vzpb.EvacuateRequest{Nodes: []string{"n1"}, Plan: true})
		o.ok(err)
		apply := func() (cluster.Maintenance, error) { return o.request(&vzpb.EvacuateRequest{Apply: plan.ID}) }
		o.do("run late on n1")
		o.refusal("(late) is new on n1")(apply())
		o.do("destroy late force; stop b; settle")
		o.refusal("would now move cold")(apply())
		o.do("start b; settle")
		o.run("big", plan.Moves[0].To, 8, cluster.Spec{})
		o.refusal("would now stay")(apply())
		o.do("destroy big force; settle")
		o.succeeds(apply())
		for _, mv := range plan.Moves {
			o.equal("node of "+mv.Name, o.container(mv.Name).Node, mv.To)
		}
		o.refusal("applied or cancelled already")(apply())
	})
}

func TestEvacuationReservesCapacity(t *testing.T) {
	operate(t, 2, func(o operator) {
		for _, name := range []string{"a", "b", "c", "d"} {
			o.run(name, "n1", 2, cluster.Spec{})
		}
		o.accepted(o.evacuate("n1", &vzpb.MaintenanceOptions{Parallel: 1}))
		o.accepted(o.control("n1", "pause"))
		o.do("settle; depose; wait 10s")
		o.refusal("memory")(nil, o.create("late", "n2", 1, cluster.Spec{}))
		o.refusal("takes part in job")(o.evacuate("n2", nil))
		o.refusal("takes part in job")(o.restore("n1", ""))
		o.ended(o.control("n1", "cancel"))
		o.ok(o.create("late", "n2", 1, cluster.Spec{}))
	})
}

func TestEvacuationKeepsRules(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.run("rival", "n2", 1, cluster.Spec{Rules: cluster.Rules{AntiAffinity: []string{"db"}}})
		o.run("filler", "n3", 3, cluster.Spec{})
		together := cluster.Rules{Affinity: []string{"shop"}}
		o.run("app", "n1", 1, cluster.Spec{Rules: together})
		o.run("cache", "n1", 1, cluster.Spec{Rules: together})
		together.AntiAffinity = []string{"db"}
		o.run("db", "n1", 1, cluster.Spec{Rules: together})
		o.succeeds(o.evacuate("n1", nil))
		o.equal("on n3", o.on("n3"), "app cache db filler")
		o.refusal("affinity")(o.evacuate("n3", nil))
		o.succeeds(o.restore("n1", ""))
		o.equal("on n1", o.on("n1"), "app cache db")
	})
}

// Spreading the two large containers would leave no room for the last small one.
func TestEvacuationPacksTightly(t *testing.T) {
	operate(t, 4, func(o operator) {
		for i, gib := range []uint64{3, 3, 2, 2, 2, 2, 2} {
			o.run(fmt.Sprint("c", i), []string{"n1", "n2"}[min(i/3, 1)], gib, cluster.Spec{})
		}
		o.succeeds(o.evacuate("n1,n2", nil))
		o.equal("left", o.on("n1")+o.on("n2"), "")
	})
}

func TestFallbackPolicies(t *testing.T) {
	operate(t, 2, func(o operator) {
		o.do("run web on n1; run device1 on n1; run device2 on n1")
		o.run("device3", "n1", 1, cluster.Spec{Fallback: cluster.FallbackRestart})
		o.refusal("2 of 4 containers cannot move")(o.evacuate("n1", nil))
		gen := o.container("device1").RunGen
		job := o.ended(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "leave", Overrides: map[string]string{"device2": "stop"}}))
		o.equal("result", []any{job.State, job.Count(cluster.MoveDone), job.Count(cluster.MoveFellBack), job.Count(cluster.MoveLeft)}, "[failed 1 2 1]")
		o.equal("n1", []any{o.node("n1").Maintenance.State, o.on("n1")}, "[incomplete device1]")
		o.equal("orders to device1", o.container("device1").RunGen, gen)
		o.equal("device2", o.container("device2").State, cluster.ContainerStopped)
		o.do("migrate device1 to n2 restart; settle")
		o.equal("n1 emptied by hand", o.node("n1").Maintenance.State, cluster.NodeDrained)
		o.succeeds(o.restore("n1", ""))
		o.equal("on n1", o.on("n1"), "device2 device3 web")
		o.equal("device2", o.container("device2").State, cluster.ContainerRunning)
	})
}

func TestStopInPlace(t *testing.T) {
	operate(t, 1, func(o operator) {
		o.do("run a on n1; create off on n1; settle")
		o.refusal("no other node")(o.evacuate("n1", nil))
		job := o.ended(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "stop"}))
		o.equal("a job that has not emptied its node", job.State, cluster.JobFailed)
		o.do("outage n1 30s; wait 40s")
		o.equal("n1", o.node("n1").Maintenance.State, cluster.NodeDrained)
		o.refusal("drained")(nil, o.client.order("a", false, vzpb.ClusterClient.StartContainer))
		o.succeeds(o.restore("n1", cluster.RestoreSkip))
		o.equal("states", []any{o.container("a").State, o.container("off").State}, "[running stopped]")
	})
}

func TestEvacuationRetries(t *testing.T) {
	for policy, want := range map[string]cluster.MoveState{"refuse": cluster.MoveFailed, "restart": cluster.MoveFellBack} {
		t.Run(policy, func(t *testing.T) {
			operate(t, 3, func(o operator) {
				o.do("run a on n1; create off on n1; settle")
				for range 4 {
					o.do("at n1 source.dump.before: fail no luck")
				}
				job := o.ended(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: policy}))
				o.equal("a", []any{job.Moves[0].State, job.Moves[0].Tried}, []any{want, "[n2 n3 n2 n3]"})
				o.equal("off", job.Moves[1].State, cluster.MoveDone)
				o.equal("backed off", job.Changed.Sub(job.Started) >= 14*time.Second, true)
			})
		})
	}
}

func TestEvacuationLimits(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1; run b on n1; run c on n1; slow n1 n2 2s; slow n1 n3 2s")
		job := o.ended(o.evacuate("n1", &vzpb.MaintenanceOptions{DeadlineNs: int64(3 * time.Second), Bwlimit: 2 << 20, MaxDowntimeNs: int64(time.Minute)}))
		o.equal("job", []any{job.State, job.Reason, o.on("n1")}, "[failed the deadline of 3s has passed a b c]")
		o.equal("migrations", o.records.View().Migrations().Len(), 2)
		for m := range o.records.View().Migrations().All() {
			o.equal("limits", []any{m.BWLimit, m.MaxDowntime}, []any{1 << 20, time.Minute})
		}
	})
}

func TestEvacuationTakesLateArrivals(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n2; slow n1 n2 300ms; migrate a to n1; wait 500ms")
		job := o.succeeds(o.evacuate("n1", nil))
		o.equal("moved", job.Count(cluster.MoveDone), 1)
		o.equal("on n1", o.on("n1"), "")
	})
}

// The frozen copy on the source is needed until the target returns.
func TestNotDrainedWhileAMigrationIsOpen(t *testing.T) {
	operate(t, 2, func(o operator) {
		o.do("run a on n1; at n2 target.release.before: kill n2")
		job := o.ended(o.evacuate("n1", nil))
		o.equal("result", []any{job.State, o.node("n1").Maintenance.State}, "[failed incomplete]")
		o.do("boot n2; settle")
		o.equal("n1", o.node("n1").Maintenance.State, cluster.NodeDrained)
	})
}

func TestDrainingNodeDies(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1 ha; run b on n1; at n1 source.preflight.before: power-off n1")
		job := o.ended(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "restart"}))
		o.equal("result", []any{job.State, o.node("n1").Maintenance.State, o.on("n1"), o.container("a").State}, "[failed incomplete b running]")
	})
}

func TestRestoreModes(t *testing.T) {
	operate(t, 3, func(o operator) {
		for i, node := range []string{"n1", "n1", "n2", "n3"} {
			o.run(fmt.Sprint("c", i), node, 2, cluster.Spec{})
		}
		o.succeeds(o.evacuate("n1", nil))
		o.succeeds(o.evacuate("n2", nil))
		o.do("power-off n1; wait 30s")
		o.ok(o.verify()) // a drained node may be off
		o.succeeds(o.evacuate("n1", nil))
		o.refusal("offline")(o.restore("n1", ""))
		o.do("boot n1; settle")
		o.succeeds(o.restore("n1", ""))
		o.succeeds(o.restore("n2", ""))
		o.equal("after nested evacuations", o.on("n1")+"|"+o.on("n2"), "c0 c1|c2")

		o.succeeds(o.evacuate("n1", nil))
		o.succeeds(o.restore("n1", cluster.RestoreSkip))
		o.equal("after skip", []any{o.node("n1").Cordoned, o.on("n1")}, "[false ]")
		o.succeeds(o.evacuate("n1", nil))
		o.succeeds(o.restore("n1", cluster.RestoreRebalance))
		o.equal("after rebalance", len(strings.Fields(o.on("n1"))), 1)
	})
}

// shutdownClient connects to a master as a node's agent.
func (o operator) shutdownClient(node string) (api vzpb.ShutdownClient, done func() error) {
	conn, err := o.net.dialer(o.client.proc)(o.masters[1].addr(), identitytest.Node(node).Client(identity.AnyMaster))
	o.ok(err)
	return vzpb.NewShutdownClient(conn), conn.Close
}

func TestNodeEvacuatesOnlyItself(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1; slow n1 n2 100ms")
		api, done := o.shutdownClient("n1")
		defer done()
		o.refusal("PermissionDenied")(api.EvacuateSelf(o.ctx, &vzpb.EvacuateSelfRequest{OpKey: o.client.key(), Node: "n2"}))
		for range 2 { // the second call joins the first job
			o.accepted(api.EvacuateSelf(o.ctx, &vzpb.EvacuateSelfRequest{OpKey: o.client.key(), Node: "n1"}))
		}
		o.succeeds(cluster.Maintenance{ID: "1"}, nil)
		o.accepted(api.GetEvacuation(o.ctx, &vzpb.GetMaintenanceRequest{Node: "n1"}))
	})
}

func TestOldJobsArePruned(t *testing.T) {
	operate(t, 2, func(o operator) {
		o.do("run a on n1")
		o.succeeds(o.evacuate("n1", nil))
		for range 120 {
			o.succeeds(o.evacuate("n1", nil))
		}
		o.equal("few jobs are kept", o.records.View().Maintenance().Len() < 110, true)
		o.succeeds(o.restore("n1", ""))
		o.equal("on n1", o.on("n1"), "a")
	})
}
