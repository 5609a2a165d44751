package sim

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// guests decides how the containers' health checks end.
type guests struct {
	operator
	mu     sync.Mutex
	broken map[string]bool // by CTID@NODE
	tries  int
}

type guestsOn struct {
	*guests
	node string
}

func (guestsOn) Systemd(string) bool { return false }

func (g guestsOn) Probe(_ context.Context, ctid string, _ []string, stdout, _ io.Writer) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.tries++; g.broken[ctid+"@"+g.node] {
		_, err := io.WriteString(stdout, "no\n\x1b[2Janswer")
		return 3, err
	}
	return 0, nil
}

// checked runs a test on n1 and n2, with containers on n1 that have a health check.
func checked(t *testing.T, names string, test func(*guests)) {
	operate(t, 2, func(o operator) {
		g := &guests{operator: o, broken: map[string]bool{}}
		for _, node := range []string{"n1", "n2"} {
			m := o.machine(node)
			m.mu.Lock()
			m.prober = guestsOn{g, node}
			m.mu.Unlock()
			o.do("crash " + node + " 1s; wait 5s; settle")
		}
		for name := range strings.FieldsSeq(names) {
			o.run(name, "n1", 1, cluster.Spec{HealthCheck: "ask"})
		}
		test(g)
		for name := range strings.FieldsSeq(names) { // that ends their findings, of which none may be left
			o.do("stop " + name + "; start " + name + "; settle")
		}
	})
}

func (g *guests) fail(node, names string, broken bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name := range strings.FieldsSeq(names) {
		g.broken[g.container(name).CTID+"@"+node] = broken
	}
}

func (g *guests) migration(id string) cluster.Migration {
	m, _ := g.records.View().Migrations().Get(id)
	return m
}

// move migrates a container, and calls meanwhile, if not nil, during its check on the target.
func (g *guests) move(name, mode string, meanwhile func()) cluster.Migration {
	g.t.Helper()
	m, err := invoke[cluster.Migration](g.operator, vzpb.ClusterClient.Migrate, &vzpb.MigrateRequest{Name: name, Mode: mode})
	if g.ok(err); meanwhile != nil {
		g.until("the check", func() bool { return g.migration(m.ID).Checking() })
		meanwhile()
	}
	g.until("the migration's end", func() bool { return g.migration(m.ID).Closed })
	g.do("settle")
	return g.migration(m.ID)
}

// paused waits until the latest job of a node has paused itself, and sees that it stays so under a new leader.
func (g *guests) paused(node, advice string) (job cluster.Maintenance) {
	g.t.Helper()
	g.until("a pause", func() bool {
		job, _ = g.records.View().Maintenance().Get(g.node(node).Maintenance.Job)
		return job.Paused || job.ID != "" && !job.State.Open()
	})
	g.do("crash leader 5s; wait 60s")
	job, _ = g.records.View().Maintenance().Get(job.ID)
	g.equal("paused: "+job.Reason, job.Paused, true)
	g.equal("advice", job.Diagnostic.Action.Command(), advice)
	g.equal("advice in "+job.Reason, strings.Contains(job.Reason, advice), true)
	return job
}

func (g *guests) findings() (n int) {
	all, err := invoke[[]cluster.Finding](g.operator, vzpb.ClusterClient.Verify, &vzpb.VerifyRequest{})
	g.ok(err)
	for _, f := range all {
		if g.equal("stuck", f.Code == "migration-stuck", false); f.Code == cluster.CodeUnhealthyAfterMove {
			n++
		}
	}
	return n
}

func TestHealthOfOneMove(t *testing.T) {
	for _, mode := range []string{cluster.ModeAuto, cluster.ModeStopCopy, cluster.ModePostCopy, cluster.ModeRestart} {
		t.Run(mode, func(t *testing.T) {
			checked(t, "a", func(g *guests) {
				g.fail("n2", "a", true)
				m := g.move("a", mode, func() {
					g.do("wait 25s")
					g.equal("findings during the check", g.findings(), 0)
				})
				g.equal("health", m.Health, cluster.MoveHealth{State: cluster.HealthFailed, Detail: `the check exited with status 3: "no\n\x1b[2Janswer"`})
				g.equal("reason", []any{m.Phase, m.Diagnostic.Code, strings.Contains(m.Reason, "was healthy on n1")}, []any{"done", cluster.CodeUnhealthyAfterMove, true})
				g.equal("findings", g.findings(), 1)

				g.equal("back where it works", g.move("a", mode, nil).Health.State, cluster.HealthPassed)
				g.equal("findings", g.findings(), 0)

				m = g.move("a", mode, func() {
					g.do("wait 20s")
					g.fail("n2", "a", false)
				})
				g.equal("a slow one", []any{m.Health.State, m.Reason}, []any{cluster.HealthPassed, ""})

				g.fail("n1", "a", true)
				g.fail("n2", "a", true)
				g.equal("broken anyway", g.move("a", mode, nil).Health.State, cluster.HealthFailedBefore)
				g.equal("findings", g.findings(), 0)
			})
		})
	}
}

func TestHealthThroughFaults(t *testing.T) {
	for fault, want := range map[string]cluster.HealthState{
		"crash leader 5s": cluster.HealthFailed, "crash n2 2s": cluster.HealthFailed, "crash n1 2s": cluster.HealthFailed,
		"outage n1 40s": cluster.HealthFailed, "crash n2 60s": cluster.HealthUnknown,
	} {
		t.Run(fault, func(t *testing.T) {
			checked(t, "a", func(g *guests) {
				g.fail("n2", "a", true)
				g.equal("health", g.move("a", "", func() { g.do(fault) }).Health.State, want)
			})
		})
	}
}

func TestMovesWithoutHealthCheck(t *testing.T) {
	checked(t, "off", func(g *guests) {
		g.run("plain", "n1", 1, cluster.Spec{})
		g.run("none", "n1", 1, cluster.Spec{HealthCheck: cluster.HealthCheckNone})
		g.do("stop off; settle")
		for _, name := range []string{"off", "plain", "none"} {
			g.equal(name, g.move(name, "", nil).Health, cluster.MoveHealth{})
		}
		g.equal("tries", g.tries, 0)
	})
}

func TestHealthWithoutAnAnswer(t *testing.T) {
	checked(t, "a b", func(g *guests) {
		m := g.machine("n2")
		m.mu.Lock()
		m.prober = nil
		m.mu.Unlock()
		g.do("crash n2 1s; wait 5s; settle")
		for _, mv := range g.succeeds(g.evacuate("n1", nil)).Moves {
			g.equal("move", []any{mv.Diagnostic.Code, g.migration(mv.Migration).Health.State}, []any{cluster.CodeHealthUnknown, cluster.HealthUnknown})
		}
	})
}

func TestEvacuationPausesForHealth(t *testing.T) {
	checked(t, "a b c", func(g *guests) {
		g.fail("n2", "a b c", true)
		g.accepted(g.evacuate("n1", &vzpb.MaintenanceOptions{Parallel: 1}))
		g.paused("n1", "evacuate n1 --resume")
		g.equal("moves", g.records.View().Migrations().Len(), 1)
		g.accepted(g.control("n1", "resume"))
		g.paused("n1", "evacuate n1 --resume")
		g.equal("moves", g.records.View().Migrations().Len(), 2)
		job := g.ended(g.control("n1", "resume")) // the last one has nothing to hold back
		g.equal("job", []any{job.State, job.Diagnostic.Code, g.node("n1").Maintenance.State}, []any{"failed", cluster.CodeUnhealthyAfterMove, "drained"})
		g.equal("advice in "+job.Reason, strings.Contains(job.Reason, "resume"), false)
		g.equal("findings", g.findings(), 3)
		g.accepted(invoke[cluster.Container](g.operator, vzpb.ClusterClient.SetContainer,
			&vzpb.SetContainerRequest{Name: "a", SpecJson: []byte(`{"health_check":"ask"}`), Fields: []string{cluster.FieldHealthCheck}}))
		g.do("stop b; start b; settle")
		g.equal("findings", g.findings(), 1)

		g.fail("n2", "a b c", false)
		g.fail("n1", "a b c", true)
		g.accepted(g.restore("n1", ""))
		g.paused("n1", "restore n1 --resume")
		g.equal("left on n2 by two moves at a time", len(strings.Fields(g.on("n2"))), 1)
		g.fail("n1", "a b c", false)
		g.succeeds(g.control("n1", "resume"))
	})
}

// One guest's retries must not leave the job's other slot to go through all the rest.
func TestParallelMovesAwaitHealth(t *testing.T) {
	checked(t, "a b c d e", func(g *guests) {
		job, err := g.evacuate("n1", nil)
		g.ok(err)
		g.until("a move", func() bool { return g.migration("1").Health.State == cluster.HealthPending })
		g.fail("n2", g.migration("1").CTID, true)
		g.paused("n1", "evacuate n1 --resume")
		g.equal("moves", g.records.View().Migrations().Len(), 2)
		g.equal("job", g.ended(g.control("n1", "cancel")).State, cluster.JobCancelled)

		g.fail("n2", "a b c d e", true)
		job = g.succeeds(g.evacuate("n1", &vzpb.MaintenanceOptions{IgnoreHealth: true}))
		for _, mv := range job.Moves {
			g.equal("an ignored one", mv.Diagnostic.Code, cluster.CodeUnhealthyAfterMove)
		}
	})
}

func TestRollingPausesForHealth(t *testing.T) {
	checked(t, "a", func(g *guests) {
		g.fail("n2", "a", true)
		g.accepted(g.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1", "n2"}}))
		g.paused("n1", "evacuate n1 --resume")
		g.rollingIs(cluster.JobRunning, "evacuate n1 --resume")
		g.equal("ready", g.rolling().At(cluster.RollingReady), []string{})
		g.accepted(g.control("n1", "resume"))
		g.reboot("n1")
		g.reboot("n2")
		g.rollingIs(cluster.JobDone, "")
	})
}

func TestRebalancingPausesForHealth(t *testing.T) {
	const all = "a b c d e f g"
	checked(t, all, func(g *guests) {
		setAuto := func() (cluster.RebalanceStatus, error) {
			raw, _ := json.Marshal(cluster.Rebalance{Mode: cluster.RebalanceAuto})
			return invoke[cluster.RebalanceStatus](g.operator, vzpb.ClusterClient.SetRebalance, &vzpb.SetRebalanceRequest{SettingsJson: raw, Fields: []string{cluster.FieldMode}})
		}
		g.fail("n2", all, true)
		g.accepted(setAuto())
		p, err := invoke[cluster.Plan](g.operator, vzpb.ClusterClient.Rebalance, &vzpb.RebalanceRequest{})
		g.ok(err)
		g.until("the plan's end", func() bool { p, _ = g.records.View().Plans().Get(p.ID); return !p.State.Open() })
		g.do("crash leader 5s; wait 600s")
		g.equal("plan", []any{p.State, p.Diagnostic.Code, len(p.Steps) > 2, g.records.View().Migrations().Len()}, []any{"stopped", cluster.CodeUnhealthyAfterMove, true, 2})
		st, err := invoke[cluster.RebalanceStatus](g.operator, vzpb.ClusterClient.RebalanceStatus, &vzpb.RebalanceStatusRequest{})
		g.ok(err)
		g.equal("rebalancing", []any{st.Settings.Mode, strings.Contains(st.Paused, "rebalance set mode=auto")}, []any{"advise", true})
		st, err = setAuto()
		g.ok(err)
		g.equal("rebalancing", []any{st.Settings.Mode, st.Paused}, []any{"auto", ""})
	})
}

func TestBatchStopsForHealth(t *testing.T) {
	checked(t, "a b c", func(g *guests) {
		g.fail("n2", "b", true)
		b, err := invoke[cluster.Batch](g.operator, vzpb.ClusterClient.RunBatch,
			&vzpb.RunBatchRequest{Action: cluster.BatchMigrate, Names: []string{"a", "b", "c"}, Migrate: &vzpb.MigrateRequest{To: "n2"}})
		g.ok(err)
		g.until("the batch's end", func() bool {
			time.Sleep(time.Second)
			b, _ = g.records.View().Batches().Get(b.ID)
			return !b.State.Open()
		})
		i := slices.IndexFunc(b.Items, func(it cluster.BatchItem) bool { return it.Code == "PARTIAL" })
		g.equal("batch", []any{i, b.Diagnostic.Code, g.on("n1")}, []any{1, cluster.CodeUnhealthyAfterMove, "c"})
	})
}
