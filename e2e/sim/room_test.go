package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// crowd leaves 3 GiB free on n2 and on n3, and puts 5 GiB on n1. a2 or a3 can make the room.
func (o operator) crowd(a2 string) {
	o.run("big", "n1", 5, cluster.Spec{})
	o.run(a2, "n2", 2, cluster.Spec{})
	o.run("b2", "n2", 3, cluster.Spec{NoRebalance: true})
	o.run("a3", "n3", 2, cluster.Spec{})
	o.run("b3", "n3", 3, cluster.Spec{NoRebalance: true})
}

func (o operator) layout() string { return o.on("n1") + "|" + o.on("n2") + "|" + o.on("n3") }

func steps(job cluster.Maintenance) (out []string) {
	for _, mv := range job.Moves {
		out = append(out, fmt.Sprint(mv.Stage, " ", mv.Name, " ", mv.To, " ", mv.State))
	}
	return out
}

func TestEvacuationMakesRoom(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.crowd("a2")
		o.refusal("would fit after 'migrate 102 --to n")(nil, o.create("new", "n2", 5, cluster.Spec{}))
		o.refusal("without --no-make-room")(o.evacuate("n1", &vzpb.MaintenanceOptions{NoMakeRoom: true}))
		job := o.succeeds(o.evacuate("n1", nil))
		o.equal("steps", steps(job), "[0 a2 n3 moved 1 big n2 moved]")
		o.equal("note", job.Moves[0].Reason, "makes room for 101")
		o.succeeds(o.restore("n1", ""))
		o.equal("after the restore", o.layout(), "big|a2 b2|a3 b3")
	})
}

func TestContainerWithABlockerMakesNoRoom(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.crowd("device")
		o.equal("steps", steps(o.succeeds(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "restart"}))), "[0 a3 n2 moved 1 big n3 moved]")
	})
}

func TestAnotherMakesRoomAfterAFailure(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.crowd("a2")
		for range 4 {
			o.do("at n2 source.dump.before: fail no luck")
		}
		gen := o.container("a2").RunGen
		job := o.succeeds(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "restart"}))
		o.equal("steps", steps(job), "[0 a2 n3 left 1 big n3 moved 0 a3 n2 moved]")
		o.equal("orders to a2", o.container("a2").RunGen, gen)
	})
}

func TestRoomThatIsMadeStaysReserved(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.crowd("a2")
		o.at("n2", "source.dump.after", func() error { _, err := o.control("n1", "pause"); return err })
		job, err := o.evacuate("n1", nil)
		o.until("the first move", func() bool { return o.on("n2") == "b2" })
		o.do("settle; depose; wait 10s")
		o.refusal("memory")(nil, o.create("late", "n2", 1, cluster.Spec{}))
		o.equal("capacity", scheduler.Capacity(o.dump(), scheduler.Request{Need: cluster.Resources{MemoryBytes: 1 << 30}}, 0).Count, 1)
		o.accepted(o.control("n1", "resume"))
		o.succeeds(job, err)
	})
}

func TestEvacuationReplansAroundALostTarget(t *testing.T) {
	operate(t, 4, func(o operator) {
		o.crowd("a2")
		o.run("first", "n1", 1, cluster.Spec{})
		o.at("n1", "source.preflight.before", func() error { return (&script{o.World}).run("power-off n4") })
		o.succeeds(o.evacuate("n1", &vzpb.MaintenanceOptions{Parallel: 1}))
		o.equal("on n1 and n4", o.on("n1")+o.on("n4"), "")
	})
}

func TestRelaxedRulesAreMended(t *testing.T) {
	for kind, rules := range map[string]func(node int) cluster.Rules{
		"anti-affinity": func(int) cluster.Rules { return cluster.Rules{AntiAffinity: []string{"db"}} },
		"affinity":      func(n int) cluster.Rules { return cluster.Rules{Affinity: []string{fmt.Sprint("pair", n)}} },
		"constraint":    func(n int) cluster.Rules { return cluster.Rules{Constraints: []string{fmt.Sprint("host=h", n)}} },
	} {
		t.Run(kind, func(t *testing.T) {
			operate(t, 3, func(o operator) {
				for n := 1; n <= 3; n++ {
					node := fmt.Sprint("n", n)
					o.label(node, map[string]string{"host": fmt.Sprint("h", n)})
					o.run(fmt.Sprint("a", n), node, 2, cluster.Spec{Rules: rules(n)})
					if kind == "affinity" {
						o.run(fmt.Sprint("b", n), node, 3, cluster.Spec{Rules: rules(n)})
					}
				}
				before, relax := o.layout(), &vzpb.MaintenanceOptions{Relax: []string{kind}}
				o.refusal("with --relax " + kind)(o.evacuate("n1", nil))
				o.refusal("not a rule")(o.evacuate("n1", &vzpb.MaintenanceOptions{Relax: []string{"pool"}}))
				o.equal("relaxed", o.succeeds(o.evacuate("n1", relax)).Moves[0].Relaxed, []string{kind})
				o.succeeds(o.restore("n1", cluster.RestoreSkip))
				o.equal("after a restore with --skip", o.layout(), before)

				o.accepted(o.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1", "n2", "n3"}, Options: relax}))
				for _, node := range []string{"n1", "n2", "n3"} {
					o.reboot(node)
					o.do("crash leader 5s")
				}
				o.rollingIs(cluster.JobDone, "")
				o.equal("after rolling", o.layout(), before)
			})
		})
	}
}

func TestRuleIsRelaxedOnlyWhereItMust(t *testing.T) {
	operate(t, 3, func(o operator) {
		apart := func(group string) cluster.Spec {
			return cluster.Spec{Rules: cluster.Rules{AntiAffinity: []string{group}}}
		}
		for _, node := range []string{"n1", "n2", "n3"} {
			o.run("db-"+node, node, 1, apart("db"))
		}
		o.run("web1", "n1", 1, apart("web"))
		o.run("web2", "n2", 1, apart("web"))
		o.run("filler", "n3", 5, cluster.Spec{})
		o.succeeds(o.evacuate("n1", &vzpb.MaintenanceOptions{Relax: []string{"anti-affinity"}}))
		o.equal("node of web1", o.container("web1").Node, "n3")
		o.succeeds(o.restore("n1", cluster.RestoreSkip))
		o.equal("on n1", o.on("n1"), "db-n1")
	})
}

func TestDiskInUseCounts(t *testing.T) {
	operate(t, 3, func(o operator) {
		set := func(node string, change func(*machine)) {
			m := o.machine(node)
			m.mu.Lock()
			change(m)
			m.mu.Unlock()
			o.do("wait 5s")
		}
		o.run("a", "n1", 1, cluster.Spec{})
		set("n1", func(m *machine) { m.diskUsed = 2 << 30 })
		o.equal("check", o.check("a", ""), cluster.Container{CTID: "101", Spec: o.container("a").Spec}.Outgrown(2<<30))
		o.refusal("set 101 --diskspace")(o.dryRun("a", "n2"))
		o.refusal("set 101 --diskspace")(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "restart"}))
		o.equal("stuck in simulate", len(scheduler.Evacuate(o.dump(), []string{"n1"}, scheduler.Options{}).Stuck), 1)
		o.machine("n1").mu.Lock()
		o.machine("n1").diskUsed = 0
		o.machine("n1").mu.Unlock()
		o.equal("check before the next report", len(o.check("a", "n2")), 0)
		o.do("destroy a force; settle")

		o.run("b", "n1", 1, cluster.Spec{Unlimited: cluster.Unlimited{Disk: true}})
		set("n1", func(m *machine) { m.diskUsed = 20 << 30 })
		set("n2", func(m *machine) { m.diskFree = 10 << 30 })
		o.refusal("only 10.0 GiB free on its disk")(o.dryRun("b", "n2"))
		o.equal("simulate", scheduler.Evacuate(o.dump(), []string{"n1"}, scheduler.Options{}).Moves[0].To, "n3")
		o.equal("steps", steps(o.succeeds(o.evacuate("n1", nil))), "[0 b n3 moved]")
	})
}

func TestCheckNamesWhatNoNodeHas(t *testing.T) {
	operate(t, 2, func(o operator) {
		o.alter("n1", fleetHost{bridge: true}.describe)
		o.alter("n2", fleetHost{}.describe)
		o.do("wait 4s; settle")
		o.run("br", "n1", 1, cluster.Spec{Net: cluster.Network{Bridge: "br9"}})
		o.equal("check", strings.Contains(o.check("br", "").Error(), "no bridge br9"), true)
		o.refusal("no bridge br9")(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "restart"}))
	})
}

// 'ha status' must predict which containers a failover starts.
func TestHAStatusKnowsRoom(t *testing.T) {
	operate(t, 3, func(o operator) {
		status := func() (out []string) {
			s, err := invoke[cluster.HAStatus](o, vzpb.ClusterClient.GetHA, &vzpb.GetHARequest{})
			o.ok(err)
			for _, c := range s.Containers {
				out = append(out, fmt.Sprint(c.Name, " ", c.State, " ", c.Others, " ", strings.Contains(c.Problem, "memory")))
			}
			return out
		}
		o.run("first", "n1", 3, cluster.Spec{HA: true, Storage: storageName, HAPriority: 2})
		o.run("second", "n1", 3, cluster.Spec{HA: true, Storage: storageName, HAPriority: 1})
		o.run("f2", "n2", 4, cluster.Spec{})
		o.run("f3", "n3", 6, cluster.Spec{})
		o.equal("before", status(), "[first running [n2] false second running [] true]")
		o.do("power-off n1; wait 1m")
		o.equal("after", []any{o.on("n2"), status()[1]}, "[f2 first second unknown [] true]")
		o.equal("verify", strings.Contains(fmt.Sprint(o.verify()), "memory"), true)
		o.do("destroy f3 force; wait 10s")
		o.equal("once there is room", o.on("n3"), "second")
	})
}
