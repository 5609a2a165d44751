package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (o operator) rehearse(name, mode string) (cluster.Migration, error) {
	return invoke[cluster.Migration](o, vzpb.ClusterClient.RehearseMigration, &vzpb.MigrateRequest{Name: name, To: "n2", Mode: mode})
}

func (o operator) rehearseEvacuation(node string, opts *vzpb.MaintenanceOptions) (cluster.Maintenance, error) {
	return invoke[cluster.Maintenance](o, vzpb.ClusterClient.RehearseEvacuation, &vzpb.EvacuateRequest{Nodes: []string{node}, Options: opts})
}

func (o operator) closed(m cluster.Migration, err error) cluster.Migration {
	o.t.Helper()
	o.ok(err)
	o.until("the end of migration "+m.ID, func() bool {
		m, _ = o.records.View().Migrations().Get(m.ID)
		return m.Closed
	})
	return m
}

func results(job cluster.Maintenance) map[string]cluster.MoveState {
	states := map[string]cluster.MoveState{}
	for _, mv := range job.Moves {
		states[mv.Name] = mv.State
	}
	return states
}

func TestRehearsal(t *testing.T) {
	operate(t, 2, func(o operator) {
		o.do("run a on n1; settle")
		gen := o.container("a").RunGen
		var all []cluster.Migration
		for _, mode := range []string{cluster.ModePreCopy, cluster.ModeStopCopy, cluster.ModePostCopy} {
			m := o.closed(o.rehearse("a", mode))
			o.equal(mode, []any{m.Outcome(), m.Stats.Frozen > 0, o.on("n1"), o.container("a").RunGen}, []any{"rehearsed", true, "a", gen})
			all = append(all, m)
		}
		o.do("at n2 target.restore.before: fail no luck")
		failed := o.closed(o.rehearse("a", ""))
		o.equal("a failed one", failed.Outcome(), "rehearsal-failed")
		o.equal("cooldowns", len(balance.Remember(append(all, failed), cluster.DefaultRebalance, time.Now()).Fixed), 0)
		o.refusal("cannot be rehearsed")(o.rehearse("a", cluster.ModeRestart))
	})
}

func TestRehearsalNeverCommits(t *testing.T) {
	for _, fault := range []string{"crash leader 20s", "depose", "outage n1 40s", "outage n2 40s"} {
		for _, at := range []string{"n1 source.freeze.after", "n1 source.dump.after", "n2 target.restore.after", "n1 source.thaw.before"} {
			t.Run(fault+"/"+at, func(t *testing.T) {
				operate(t, 2, func(o operator) {
					o.do("run a on n1; settle")
					o.do("at " + at + ": " + fault)
					m := o.closed(o.rehearse("a", ""))
					o.equal("phase and node", []any{m.Phase, o.container("a").Node}, "[failed n1]")
					o.equal("it has passed although the container lost its memory", m.Rehearsed() && fault == "outage n1 40s", false)
					o.do("wait 60s")
				})
			})
		}
	}
}

func TestRehearsedEvacuation(t *testing.T) {
	operate(t, 3, func(o operator) {
		together := cluster.Spec{Rules: cluster.Rules{Affinity: []string{"shop"}}}
		o.run("app", "n1", 1, together)
		o.run("db", "n1", 1, together)
		o.do("create off on n1; settle")
		node := o.node("n1")
		o.equal("results", results(o.succeeds(o.rehearseEvacuation("n1", nil))), "map[app:rehearsed db:rehearsed off:rehearsed]")

		o.do("run device1 on n1; run device2 on n1; run device3 on n1; settle")
		gen := o.container("device2").RunGen
		job := o.ended(o.rehearseEvacuation("n1", &vzpb.MaintenanceOptions{Overrides: map[string]string{"device2": "restart", "device3": "stop"}}))
		o.equal("results", []any{job.State, results(job)}, "[failed map[app:rehearsed db:rehearsed device1:blocked device2:skipped device3:skipped off:rehearsed]]")
		o.equal("orders to device2", o.container("device2").RunGen, gen)
		o.equal("n1", []any{o.on("n1"), o.node("n1").Cordoned, o.node("n1").Maintenance}, []any{"app db device1 device2 device3 off", false, node.Maintenance})
	})
}

func TestEvacuationEndsRehearsal(t *testing.T) {
	operate(t, 2, func(o operator) {
		o.do("run a on n1; run b on n1; run c on n1")
		job, err := o.rehearseEvacuation("n1", &vzpb.MaintenanceOptions{Parallel: 1})
		_, twice := o.rehearseEvacuation("n1", nil)
		o.equal("a second one", strings.Contains(fmt.Sprint(twice), "takes part in job"), true)
		o.succeeds(o.evacuate("n1", nil))
		o.equal("rehearsal and n2", []any{o.ended(job, err).State, o.on("n2")}, "[cancelled a b c]")
	})
}

func TestUncarriedStateIsRemembered(t *testing.T) {
	const difference = "at n2 target.restore.after: fail audit: a difference"
	operate(t, 2, func(o operator) {
		remembered := func() bool { return len(o.container("a").Remembered()) > 0 }
		o.do("run a on n1; at n2 target.restore.after: fail no luck")
		o.do("migrate a to n2; settle")
		o.equal("after another failure", []any{o.on("n1"), remembered()}, "[a false]")

		o.do(difference)
		job := o.ended(o.evacuate("n1", nil))
		o.equal("evacuation", []any{job.State, job.Moves[0].Tried, remembered()}, "[failed [n2] true]")
		o.do("depose; settle")
		o.refusal("audit: a difference")(o.evacuate("n1", nil))
		found, err := invoke[cluster.Blockers](o, vzpb.ClusterClient.CheckContainer, &vzpb.CheckContainerRequest{Name: "a"})
		o.ok(err)
		o.equal("check", len(found) == 1 && found[0].Code == cluster.BlockerUncarried, true)
		o.succeeds(o.restore("n1", ""))
		o.do("stop a; settle; start a; settle")
		o.equal("after a restart", o.container("a").Uncarried, cluster.Uncarried{})

		o.do(difference)
		o.do("migrate a to n2; settle")
		o.equal("after an operator's attempt", remembered(), true)
		o.do("migrate a to n2; settle")
		o.equal("after a success", []any{o.on("n2"), remembered()}, "[a false]")

		o.do("at n1 target.restore.after: fail audit: a difference")
		job = o.succeeds(o.evacuate("n2", &vzpb.MaintenanceOptions{Fallback: "restart"}))
		o.equal("fallback", []any{job.Moves[0].State, job.Moves[0].Tried}, "[fell-back [n1]]")
	})
}
