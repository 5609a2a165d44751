package balance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// c is the lab's cluster, shared by all tests.
var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{
		Lab:       lab.Config{Name: "balance", Masters: 1, Nodes: 3, NodeArgs: []string{"--capacity-cpu", "600"}, MasterArgs: []string{"--load-window", "36s"}},
		Templates: []string{"debian-redis", "busybox"},
	}.Main(m, &c)
}

// TestPlacementByRules: a batch goes where its rules say, and what they leave no room for is refused with the reasons.
func TestPlacementByRules(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for node, labels := range map[string][]string{"n1": {"rack=r1", "disk=ssd"}, "n2": {"rack=r1"}, "n3": {"rack=r2"}} {
		c.Run(t, ctx, append([]string{"node", "label", node}, labels...)...)
	}
	small := []string{"--ostemplate", "busybox", "--cpus", "0.01", "--ram", "16M", "--diskspace", "64M"}
	var made struct{ Containers []cluster.Container }
	if err := c.JSON(ctx, &made, append([]string{"create", "web", "--count", "30", "--spread", "web@rack"}, small...)...); err != nil {
		t.Fatal(err)
	}
	on := map[string]int{}
	for _, ct := range made.Containers {
		on[ct.Node]++
		if ct.State != cluster.ContainerStopped {
			t.Errorf("container %s is %s", ct.CTID, ct.State)
		}
		defer c.Must(ctx, "destroy", ct.CTID, "--yes") //nolint:errcheck // the lab goes away
	}
	if on["n1"]+on["n2"] != 15 || on["n3"] != 15 || on["n1"] < 7 || on["n2"] < 7 {
		t.Errorf("30 containers over two racks: %v", on)
	}
	var p cluster.Placement
	if err := c.JSON(ctx, &p, "show", "web-1", "--why"); err != nil || len(p.Scores) != 3 {
		t.Errorf("--why: %+v, %v", p, err)
	}
	apart := append([]string{"create", "db", "--count", "2", "--anti-affinity", "db@rack", "--constraint", "disk=ssd"}, small...)
	r, err := c.CLI(ctx, apart...)
	if err != nil || r.Code != 4 {
		t.Fatalf("two apart on the one node with an SSD: exit code %d, %v", r.Code, err)
	}
	for _, part := range []string{"1 of 2 would fit", "2 nodes: constraint", "1 node: anti-affinity"} {
		if !strings.Contains(r.Stderr, part) {
			t.Errorf("%q does not say %q", r.Stderr, part)
		}
	}
}

// TestHotNode: three containers have more to do than their node can. At first the cluster only says what it would do; allowed to act, it
// moves some of them live, without anybody asking, and a client's connection to each of them lives on.
func TestHotNode(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	defer cancel()
	c.Run(t, ctx, "rebalance", "set", "mode=advise", "threshold=30")
	for _, node := range []string{"n2", "n3"} {
		// All nodes have promised the same: what is wrong is only that n1's containers take it.
		c.Run(t, ctx, "create", "idle-"+node, "--count", "3", "--ostemplate", "busybox", "--cpus", "0.3", "--ram", "256M", "--on", node)
	}
	clients := map[string]*harness.Probe{}
	for i := range 3 {
		name, addr := fmt.Sprintf("hot%d", i+1), fmt.Sprintf("10.77.1.%d", 60+i)
		c.Run(t, ctx, "create", name, "--ostemplate", "debian-redis", "--cpus", "0.3", "--ram", "256M", "--ipadd", addr+"/16", "--on", "n1", "--start")
		r := c.RedisAt(addr)
		if err := r.Fill(ctx, 1); err != nil {
			t.Fatal(err)
		}
		p, err := r.Probe(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Kill)
		clients[name] = p
		c.Run(t, ctx, "exec", name, "--", "sh", "-c", "setsid sh -c 'while :; do :; done' </dev/null >/dev/null 2>&1 &")
	}
	var st cluster.RebalanceStatus
	harness.Await(t, ctx, "a recommendation", func() error {
		if err := c.JSON(ctx, &st, "rebalance", "status"); err != nil {
			return err
		}
		if len(st.Plans) == 0 {
			return fmt.Errorf("none; %s", st.Verdict)
		}
		return nil
	})
	if p := st.Plans[0]; p.State != cluster.PlanAdvised || !strings.Contains(p.Cause, "n1 is hot") || len(p.Steps) == 0 {
		t.Errorf("recommendation: %+v", p)
	}
	var moves []cluster.Migration
	if err := c.JSON(ctx, &moves, "history"); err != nil || len(moves) != 0 {
		t.Fatalf("asked for advice only, it moved %+v (%v)", moves, err)
	}
	c.Run(t, ctx, "rebalance", "set", "mode=auto")
	harness.Await(t, ctx, "the end of a plan", func() error {
		var plans []cluster.Plan
		if err := c.JSON(ctx, &plans, "rebalance", "history"); err != nil {
			return err
		}
		for _, p := range plans {
			if p.State == cluster.PlanDone {
				return nil
			}
		}
		return fmt.Errorf("no plan is done: %+v", plans)
	})
	if err := c.JSON(ctx, &moves, "history"); err != nil || len(moves) == 0 {
		t.Fatalf("nothing was moved: %v", err)
	}
	for _, m := range moves {
		if m.Phase != cluster.PhaseDone || m.Source != "n1" || m.Plan == "" || m.Predicted.Frozen <= 0 {
			t.Errorf("migration: %+v", m)
		}
		t.Logf("container %s went to %s, frozen for %s, expected %s", m.CTID, m.Target, m.Stats.Frozen, m.Predicted.Frozen)
	}
	for name, p := range clients {
		s, err := p.Stop()
		if err != nil || s.Count < 100 {
			t.Errorf("client of %s: %v, %v", name, s, err)
		}
		if _, err := c.OneCopy(ctx, name, 10*time.Second); err != nil {
			t.Error(err)
		}
	}
}

// restartMaster gives the master further arguments for the rest of the test.
func restartMaster(t *testing.T, ctx context.Context, args ...string) {
	t.Helper()
	usual := c.Host(t, "m1").Daemons[0]
	restart := func(ctx context.Context, d lab.Daemon) {
		c.Replace(t, "m1", d)
		harness.Check(t, c.Lab.WaitReady(ctx))
	}
	changed := usual
	changed.Argv = slices.Concat(usual.Argv, args)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		restart(ctx, usual)
	})
	restart(ctx, changed)
}

// TestAutomaticMoveKeepsTheGoal: a misplaced container with too many processes for the goal is neither copied nor frozen, and then left alone.
func TestAutomaticMoveKeepsTheGoal(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	const goal = "20ms" // no machine moves 400 processes in that time
	restartMaster(t, ctx, "--migration-downtime", goal)
	c.Run(t, ctx, "create", "crowd", "--ostemplate", "busybox", "--cpus", "0.3", "--ram", "256M", "--on", "n1", "--start")
	c.Run(t, ctx, "exec", "crowd", "--", "sh", "-c", "for i in $(seq 400); do setsid sleep 1000 </dev/null >/dev/null 2>&1 & done")
	c.Run(t, ctx, "node", "label", "n2", "room=large")
	c.Run(t, ctx, "set", "crowd", "--constraint", "room=large")
	c.Run(t, ctx, "rebalance", "set", "mode=auto")
	harness.Await(t, ctx, "the reason", func() error {
		var st cluster.RebalanceStatus
		err := c.JSON(ctx, &st, "rebalance", "status")
		for _, w := range st.Waiting {
			if w.Name == "crowd" && strings.Contains(w.Why, "exceeds the goal of "+goal) {
				t.Log(w.Why)
				return nil
			}
		}
		return fmt.Errorf("%+v, %v", st, err)
	})
	var moves []cluster.Migration
	if err := c.JSON(ctx, &moves, "history", "crowd"); err != nil || len(moves) != 1 {
		t.Fatalf("%+v, %v", moves, err)
	}
	if m := moves[0]; !m.Throttle || m.Stats.Frozen != 0 || m.Stats.Moved() != 0 || m.Stats.Work.Tasks < 400 {
		t.Errorf("%+v", m)
	}
	if node, err := c.OneCopy(ctx, "crowd", 10*time.Second); err != nil || node != "n1" {
		t.Errorf("it runs on %s: %v", node, err)
	}
}
