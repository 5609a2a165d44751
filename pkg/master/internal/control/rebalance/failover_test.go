package rebalance

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// scene is a fleet with the standing answer and the failovers.
type scene struct {
	*fleet
	standing *outlook.Controller
	ha       *ha.Controller
	next     int
}

// inScene has nodes of 64G, of which those in withStorage reach the storage "s".
func inScene(t *testing.T, nodes int, withStorage []int, run func(*scene)) {
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(io.Discard, nil)))
	defer func(n int) { *weekNodes = n }(*weekNodes)
	*weekNodes = nodes
	inFleet(t, 100, func(f *fleet) {
		r := &scene{fleet: f, next: 101}
		for i := range nodes {
			r.node(fmt.Sprint("n", i), func(n *cluster.Node) {
				if n.Info.Storage = nil; slices.Contains(withStorage, i) {
					n.Info.Storage = []cluster.Storage{{Name: "s", ID: "1"}}
				}
			})
		}
		r.lead()
		run(r)
	})
}

func (r *scene) lead() {
	leases := session.Leases{Lease: 15 * time.Second}
	voters := func(context.Context) (int, error) { return 3, nil }
	r.ha = &ha.Controller{Context: r.ctx, Leases: leases, Voters: voters,
		Move: func(tx *placement.Txn, c cluster.Container, to string, p cluster.Priority, now time.Time) error {
			_, err := r.queue.Enqueue(tx, c, migration.Request{Target: to, Priority: p, Job: cluster.JobFailover}, now)
			return err
		}}
	r.standing = &outlook.Controller{Store: r.store, Allocator: r.alloc, Reports: r.fleet, Leases: leases, Voters: voters, Spared: r.ha.Spared}
}

func (r *scene) node(name string, edit func(*cluster.Node)) {
	r.update(func(tx *store.Tx) { n, _ := tx.Nodes().Get(name); edit(&n); tx.Nodes().Put(n) })
}

func (r *scene) kill(name string) {
	r.node(name, func(n *cluster.Node) { n.State = cluster.NodeOffline })
}

func (r *scene) relax() {
	r.update(func(tx *store.Tx) {
		tx.Settings().Put(cluster.Setting{Name: cluster.SettingPlacement, Placement: &cluster.PlacementSettings{RAMGuarantee: 100, Relax: []cluster.RuleKind{cluster.RuleAntiAffinity}}})
	})
}

func (r *scene) add(node string, gib uint64, storage string, isHA bool, apart ...string) string {
	c := cluster.Container{CTID: fmt.Sprint(r.next), Node: node, Epoch: 1, RunGen: 1, BootID: "boot", Want: cluster.WantRunning, State: cluster.ContainerRunning,
		Spec: cluster.Spec{Resources: cluster.Resources{CPUMilli: 100, MemoryBytes: gib << 30, DiskBytes: 8 << 30}}}
	c.Spec.HA, c.Spec.Storage, c.Spec.Rules.AntiAffinity = isHA, storage, apart
	r.next++
	r.curves[c.CTID], r.on[c.CTID] = curve{limit: float64(gib << 30), base: 0.1}, node
	r.update(func(tx *store.Tx) { tx.Containers().Put(c) })
	return c.CTID
}

func (r *scene) tell() {
	r.report()
	for n := range r.store.View().Nodes().Where(func(n *cluster.Node) bool { return n.State == cluster.NodeOffline }) {
		r.seen.Nodes[n.Name].At = time.Now().Add(-time.Hour)
	}
	time.Sleep(15 * time.Second)
}

func (r *scene) answer(node string) cluster.Prospect {
	r.tell()
	for _, n := range r.standing.For(r.ctx, r.store.View()).Nodes {
		if n.Node == node {
			return n.Failover
		}
	}
	return cluster.Prospect{}
}

func (r *scene) pass() {
	r.tell()
	steps, _ := r.ha.Failovers(r.store.View(), r.seen, time.Now())
	_ = r.commit(r.ctx, steps...)
}

// failOver makes so many passes, 15 s apart. Each move succeeds.
func (r *scene) failOver(passes int) (moves int) {
	for range passes {
		r.pass()
		moves += len(r.arrive())
		for c := range r.store.View().Containers().Where(func(c *cluster.Container) bool {
			return c.State == cluster.ContainerStopped && c.Want == cluster.WantRunning
		}) {
			c.State, r.on[c.CTID] = cluster.ContainerRunning, c.Node
			r.update(func(tx *store.Tx) { tx.Containers().Put(c) })
		}
	}
	return moves
}

func (r *scene) failMoves() {
	for m := range r.store.View().Migrations().Where(func(m *cluster.Migration) bool { return !m.Closed }) {
		r.update(func(tx *store.Tx) {
			c, _ := tx.Containers().Get(m.CTID)
			c.Migration, m.Phase, m.Closed, m.Changed = "", cluster.PhaseFailed, true, time.Now()
			tx.Containers().Put(c)
			tx.Migrations().Put(m)
		})
	}
}

func (r *scene) edit(ctid string, change func(*cluster.Container)) {
	c := r.get(ctid)
	change(&c)
	r.update(func(tx *store.Tx) { tx.Containers().Put(c) })
}

func (r *scene) get(ctid string) cluster.Container {
	c, _ := r.store.View().Containers().Get(ctid)
	return c
}

// racks: db on n0 can only go to n1, whose rack has its peer on n2. The peer can go to n3.
func (r *scene) racks() (db string) {
	for i, rack := range []string{"a", "b", "b", "c"} {
		r.node(fmt.Sprint("n", i), func(n *cluster.Node) { n.Labels = map[string]string{"rack": rack} })
	}
	db = r.add("n0", 2, "s", true, "db@rack")
	r.add("n2", 2, "", false, "db@rack")
	if a := r.answer("n0"); a.Stuck != 0 || a.MakeRoom != 1 {
		r.Fatalf("fixture: %+v", a)
	}
	return db
}

func TestNoYesByAMoveOffADeadNode(t *testing.T) {
	inScene(t, 4, []int{0, 1}, func(r *scene) {
		db := r.racks()
		r.kill("n2")
		var said cluster.Prospect
		for range 40 {
			said = r.answer("n0")
		}
		r.kill("n0")
		r.failOver(40)
		if c := r.get(db); (c.Node != "n0") != (said.Stuck == 0) {
			r.Errorf("the answer was %+v; 10 min later it is on %s: %s", said, c.Node, c.Reason)
		}
	})
}

func TestFailoverWaitsForNoMoveOffADeadNode(t *testing.T) {
	inScene(t, 4, []int{0, 1}, func(r *scene) {
		r.relax()
		db := r.racks()
		r.kill("n2")
		r.kill("n0")
		r.failOver(40)
		if c := r.get(db); c.Node == "n0" {
			r.Errorf("relax=anti-affinity, and after ten minutes it is on %s: %s", c.Node, c.Reason)
		}
	})
}

func TestFailoverKeepsARuleByAnotherMove(t *testing.T) {
	inScene(t, 4, []int{0, 1, 2}, func(r *scene) {
		r.relax()
		db := r.add("n0", 2, "s", true, "db")
		r.add("n1", 2, "", false, "db")
		r.add("n2", 2, "", false, "db")
		if a := r.answer("n0"); a.Stuck != 0 || a.MakeRoom != 1 || a.Relaxed != 0 {
			r.Fatalf("fixture: %+v", a)
		}
		r.kill("n0")
		r.pass()
		r.failMoves()
		moves := r.failOver(5)
		if c := r.get(db); c.Node == "n0" || len(c.Failover.Relaxed) > 0 {
			r.Errorf("on %s after %d moves, relaxed %v; the other peer could have gone to n3", c.Node, moves, c.Failover.Relaxed)
		}
	})
}

func TestFailoverMakesNoMoveOfAnOutdatedPlan(t *testing.T) {
	for _, what := range []string{"stopped", "spare uncordoned"} {
		t.Run(what, func(t *testing.T) {
			inScene(t, 5, []int{0, 1, 2, 4}, func(r *scene) {
				r.node("n4", func(n *cluster.Node) { n.Cordoned, n.Info.Capacity.MemoryBytes = true, 16<<30 })
				big, small := r.add("n0", 16, "s", true), r.add("n0", 2, "s", true)
				for range 32 {
					r.add("n1", 2, "", false)
					r.add("n2", 2, "", false)
				}
				r.answer("n0")
				r.kill("n0")
				if what == "stopped" {
					c := r.get(big)
					c.Want = cluster.WantStopped
					r.update(func(tx *store.Tx) { tx.Containers().Put(c) })
				} else {
					r.node("n4", func(n *cluster.Node) { n.Cordoned = false })
				}
				if moves := r.failOver(6); moves > 1 {
					r.Errorf("%d live moves where 1 is enough; the large one is on %s, the small one on %s", moves, r.get(big).Node, r.get(small).Node)
				}
			})
		})
	}
}
