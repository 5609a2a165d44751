package master

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/memlog"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// share gives every node the same storage.
func (w *world) share() {
	for _, a := range w.agents {
		a.do(func() { a.info.Storage = []cluster.Storage{{Name: "nfs", ID: "1"}} })
	}
	w.template("t")
	w.settle(2 * time.Second)
}

func withHA(priority int) func(*cluster.Spec) {
	return func(s *cluster.Spec) {
		s.Storage, s.HA, s.HAPriority, s.Resources.MemoryBytes = "nfs", true, priority, 64<<20
	}
}

// guarded creates and starts a container with high availability.
func (w *world) guarded(c vzpb.ClusterClient, name, node string, priority int) string {
	w.t.Helper()
	r, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: name, On: node, SpecJson: spec(withHA(priority))})
	if err != nil {
		w.t.Fatal(err)
	}
	ctid := decodeJSON[cluster.Container](w.t, r.Json).CTID
	if _, err := c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: ctid}); err != nil {
		w.t.Fatal(err)
	}
	w.settle(2 * time.Second)
	return ctid
}

func TestFailOver(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2", "n3"}, func(w *world) {
		t := w.t
		w.share()
		w.agents["n3"].do(func() { w.agents["n3"].info.Storage[0].ID = "2" }) // it has something else mounted there
		w.settle(2 * time.Second)
		c, done := w.client(0)
		defer done()
		id := w.guarded(c, "db", "n1", 0)
		plain := w.running(c, "plain", "n1")
		rev := w.state().Rev()
		w.settle(time.Minute)
		if now := w.state().Rev(); now != rev {
			t.Errorf("a minute of heartbeats made %d log entries", now-rev)
		}

		w.stop("n1")
		w.settle(DefaultLeases.Takeover() - 1500*time.Millisecond) // its last report may be a second old
		if got := w.container(id); got.Node != "n1" || got.Epoch != 1 {
			t.Fatalf("too early: %+v", got)
		}
		w.settle(3 * time.Second)
		got := w.container(id)
		if got.Node != "n2" || got.Epoch != 2 || got.State != cluster.ContainerRunning || got.Failover.From != "n1" || got.Failover.Count != 1 {
			t.Errorf("after its node's death: %+v", got)
		}
		if got := w.container(plain); got.Node != "n1" || got.Epoch != 1 {
			t.Errorf("a container without high availability was touched: %+v", got)
		}
		// The old node comes back with what it had: its copy is taken away, and only that.
		w.start(w.agents["n1"])
		w.settle(3 * time.Second)
		if got := w.agents["n1"].states(); !slices.Equal(got, []string{plain + "@1 running"}) {
			t.Errorf("n1 holds %v", got)
		}
		if got := w.container(id); got.Node != "n2" || got.Epoch != 2 {
			t.Errorf("after its return: %+v", got)
		}
	})
}

// A new leader knows of nobody when his lease began, so it waits for a whole one.
func TestFailOverAfterElection(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2"}, func(w *world) {
		t := w.t
		w.share()
		c, done := w.client(0)
		defer done()
		id := w.guarded(c, "db", "n1", 0)
		w.stop("n1")
		w.settle(10 * time.Second)
		w.log.Elect((w.log.Leader() + 1) % 3)
		w.settle(DefaultLeases.Takeover() - time.Second)
		if got := w.container(id); got.Node != "n1" {
			t.Fatalf("too early: %+v", got)
		}
		w.settle(4 * time.Second)
		if got := w.container(id); got.Node != "n2" || got.State != cluster.ContainerRunning {
			t.Errorf("not at all: %+v", got)
		}
	})
}

// A target that dies between the commit and its first report is an owner like any other: its container is started elsewhere, also if the source has
// died with it, and what both had left of it goes.
func TestFailOverOfTarget(t *testing.T) {
	for _, both := range []bool{false, true} {
		t.Run(fmt.Sprintf("the source too: %v", both), func(t *testing.T) {
			inWorld(t, 3, []string{"n1", "n2", "n3"}, func(w *world) {
				t := w.t
				w.share()
				c, done := w.client(0)
				defer done()
				id := w.guarded(c, "db", "n1", 0)
				n1, n2 := w.agents["n1"], w.agents["n2"]
				n2.do(func() { n2.stuck["target/committed"] = true })
				m, err := w.migrate(c, "db", "n2")
				if err != nil {
					t.Fatal(err)
				}
				w.settle(2 * time.Second)
				if got := w.container(id); got.Node != "n2" || w.migration(m.ID).Phase != cluster.PhaseCommitted {
					t.Fatalf("not committed: %+v", got)
				}
				w.stop("n2")
				if both {
					w.stop("n1")
				}
				w.settle(DefaultLeases.Takeover() - 1500*time.Millisecond)
				if got := w.container(id); got.Node != "n2" || got.Epoch != 2 {
					t.Fatalf("too early: %+v", got)
				}
				w.settle(8 * time.Second)
				got := w.container(id)
				if got.Node == "n2" || got.Epoch != 3 || got.State != cluster.ContainerRunning || (both && got.Node != "n3") {
					t.Errorf("after its target's death: %+v", got)
				}
				if m := w.migration(m.ID); m.Phase != cluster.PhaseDone || !m.Closed || !strings.Contains(m.Reason, "started on "+got.Node) {
					t.Errorf("its migration: %+v", m)
				}
				if both {
					w.start(n1)
				}
				n2.do(func() { delete(n2.stuck, "target/committed") })
				w.start(n2)
				w.settle(5 * time.Second)
				w.one(id, got.Node)
			})
		})
	}
}

// While fail-over is disarmed nothing is started elsewhere, nor of a node that died before it was heard to be armed again.
func TestDisarm(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2", "n3"}, func(w *world) {
		t := w.t
		w.share()
		c, done := w.client(0)
		defer done()
		dead, alive := w.guarded(c, "dead", "n1", 0), w.guarded(c, "alive", "n3", 0)
		set := func(disarm bool) cluster.HAStatus {
			r, err := c.SetHA(w.ctx, &vzpb.SetHARequest{OpKey: w.opKey(), Disarm: disarm, Reason: "work"})
			if err != nil {
				t.Fatal(err)
			}
			return decodeJSON[cluster.HAStatus](t, r.Json)
		}
		if st := set(true); !slices.Equal(st.Waiting, []string{"n1", "n2", "n3"}) {
			t.Errorf("followed at once: %+v", st)
		}
		w.settle(3 * time.Second)
		r, err := c.GetHA(w.ctx, &vzpb.GetHARequest{})
		if err != nil {
			t.Fatal(err)
		}
		if st := decodeJSON[cluster.HAStatus](t, r.Json); !st.Disarmed || len(st.Waiting) > 0 || len(st.Containers) != 2 {
			t.Errorf("disarmed: %+v", st)
		}
		w.stop("n1")
		w.settle(time.Minute)
		set(false)
		w.settle(time.Minute)
		if got := w.container(dead); got.Node != "n1" {
			t.Errorf("its node may still run it: %+v", got)
		}
		w.stop("n3")
		w.settle(DefaultLeases.Takeover() + 3*time.Second)
		if got := w.container(alive); got.Node != "n2" {
			t.Errorf("armed again, and not started elsewhere: %+v", got)
		}
	})
}

// Many containers of one node: the important ones first, and each node starts only so many at a time.
func TestStorm(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2", "n3"}, func(w *world) {
		t := w.t
		w.share()
		c, done := w.client(0)
		defer done()
		var ids []string
		for i := range 3 * ha.MaxStarts {
			ids = append(ids, w.guarded(c, fmt.Sprintf("c%d", i), "n1", i))
		}
		for _, n := range []string{"n2", "n3"} { // their starts take long
			w.agents[n].do(func() { w.agents[n].slow = true })
		}
		w.stop("n1")
		w.settle(DefaultLeases.Takeover() + 5*time.Second)
		per := map[string]int{}
		for i, id := range ids {
			got := w.container(id)
			per[got.Node]++
			if first := i >= ha.MaxStarts; first != (got.Node != "n1") {
				t.Errorf("priority %d is on %s", i, got.Node)
			}
		}
		if per["n2"] != ha.MaxStarts || per["n3"] != ha.MaxStarts {
			t.Errorf("starts under way: %v", per)
		}
		for _, n := range []string{"n2", "n3"} {
			w.agents[n].do(func() { w.agents[n].slow = false; w.agents[n].again() })
		}
		w.settle(10 * time.Second)
		for _, id := range ids {
			if got := w.container(id); got.State != cluster.ContainerRunning || got.Node == "n1" {
				t.Errorf("%s was left behind: %+v", got.Name, got)
			}
		}
	})
}

func TestHANeeds(t *testing.T) {
	create := func(w *world, edit func(*cluster.Spec)) error {
		c, done := w.client(0)
		defer done()
		_, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "a", On: "n1", SpecJson: spec(edit)})
		return err
	}
	inWorld(t, 1, []string{"n1", "n2"}, func(w *world) {
		w.share()
		wantCode(w.t, "with one master", create(w, withHA(0)), codes.FailedPrecondition)
	})
	inWorld(t, 3, []string{"n1"}, func(w *world) {
		w.share()
		wantCode(w.t, "with one node", create(w, withHA(0)), codes.FailedPrecondition)
		wantCode(w.t, "on a storage that nobody has", create(w, func(s *cluster.Spec) { s.Storage = "ceph" }), codes.FailedPrecondition)
		if _, err := w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			meta := tx.Meta()
			meta.Format = 1
			tx.SetMeta(meta)
			return nil
		}); err != nil {
			w.t.Fatal(err)
		}
		wantCode(w.t, "with an older master", create(w, func(s *cluster.Spec) { s.Storage = "nfs" }), codes.FailedPrecondition)
	})
}

// High availability that is switched on while the container runs counts from when its node has it under guard.
func TestSwitchOnHA(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2"}, func(w *world) {
		t := w.t
		w.share()
		c, done := w.client(0)
		defer done()
		r, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "a", On: "n1", SpecJson: spec(func(s *cluster.Spec) { s.Storage = "nfs" })})
		if err != nil {
			t.Fatal(err)
		}
		id := decodeJSON[cluster.Container](t, r.Json).CTID
		if _, err := c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: id}); err != nil {
			t.Fatal(err)
		}
		w.settle(2 * time.Second)
		if _, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: id, SpecJson: spec(withHA(0)), Fields: []string{cluster.FieldHA}}); err != nil {
			t.Fatal(err)
		}
		w.settle(2 * time.Second)
		if !w.container(id).HAPending {
			t.Error("nobody has confirmed it")
		}
		w.agents["n1"].do(func() { w.agents["n1"].copies[0].Guarded = true })
		w.settle(2 * time.Second)
		if w.container(id).HAPending {
			t.Error("confirmed, and still pending")
		}
		// Its guard kills it, and the masters hear of it before they gave it to another: it starts anew where it is.
		w.agents["n1"].do(func() {
			w.agents["n1"].copies[0].State, w.agents["n1"].copies[0].Fenced = string(cluster.CopyStopped), true
		})
		w.settle(2 * time.Second)
		if got := w.container(id); got.State != cluster.ContainerRunning || got.Want != cluster.WantRunning || got.Epoch != 2 || got.Node != "n1" {
			t.Errorf("after its guard had killed it: %+v", got)
		}
	})
}

// A node comes back while its containers are being given away: until the outcome is known it gets no lease, and then it hears who has them.
func TestBackDuringFailOver(t *testing.T) {
	for _, fault := range []memlog.Fault{memlog.None, memlog.UnknownDone, memlog.UnknownLost} {
		t.Run(fmt.Sprint(fault), func(t *testing.T) {
			inWorld(t, 3, []string{"n1", "n2"}, func(w *world) {
				t := w.t
				w.share()
				c, done := w.client(0)
				defer done()
				id := w.guarded(c, "db", "n1", 0)
				w.stop("n1")
				n1 := w.agents["n1"]
				answers := func() (n int) {
					n1.do(func() { n = n1.leases })
					return n
				}
				before, during := answers(), -1
				var once sync.Once
				w.log.SetHook(func(_ int, txn store.Txn) (fate memlog.Fault) {
					for key, record := range txn.Put {
						var c cluster.Container
						switch {
						case strings.HasSuffix(key, "/n1"): // that it is back is stored too late to stop the fail-over
							time.Sleep(4 * time.Second)
						case json.Unmarshal(record, &c) == nil && c.CTID == id && c.Node == "n2":
							once.Do(func() {
								w.start(n1)
								time.Sleep(3 * time.Second)
								during, fate = answers(), fault
							})
						}
					}
					return fate
				})
				w.settle(DefaultLeases.Takeover() + 20*time.Second)
				if during != before {
					t.Fatalf("while its container was given away it was answered %d times", during-before)
				}
				if answers() == before {
					t.Fatal("it was not answered after that either")
				}
				owner, other := w.agents["n2"], n1
				if fault == memlog.UnknownLost { // nothing was given away, and it is back
					owner, other = n1, w.agents["n2"]
				}
				if got := w.container(id); got.Node != owner.name || got.State != cluster.ContainerRunning {
					t.Errorf("in the end: %+v", got)
				}
				if got := owner.states(); len(got) != 1 || !strings.HasSuffix(got[0], " running") {
					t.Errorf("%s holds %v", owner.name, got)
				}
				if got := other.states(); len(got) != 0 {
					t.Errorf("%s holds %v", other.name, got)
				}
			})
		})
	}
}

// While the masters store that a node is not parked any more, it is not answered: it may wish to be parked again by then, and would be told that
// it is.
func TestNoAnswerWhileUnparked(t *testing.T) {
	inWorld(t, 3, []string{"n1"}, func(w *world) {
		t, n1 := w.t, w.agents["n1"]
		c, done := w.client(0)
		defer done()
		arm := func(disarm bool) {
			if _, err := c.SetHA(w.ctx, &vzpb.SetHARequest{OpKey: w.opKey(), Disarm: disarm}); err != nil {
				t.Fatal(err)
			}
			w.settle(3 * time.Second)
		}
		arm(true)
		if !w.node("n1").Parked {
			t.Fatal("disarmed, and not parked")
		}
		answered := -1
		w.log.SetHook(func(_ int, txn store.Txn) memlog.Fault {
			for key, record := range txn.Put {
				var n cluster.Node
				if strings.HasSuffix(key, "/n1") && json.Unmarshal(record, &n) == nil && !n.Parked {
					time.Sleep(100 * time.Millisecond) // the report that said so is answered
					before := 0
					n1.do(func() { before = n1.leases })
					time.Sleep(3 * time.Second)
					n1.do(func() { answered = n1.leases - before })
				}
			}
			return memlog.None
		})
		arm(false)
		w.settle(3 * time.Second)
		if answered != 0 {
			t.Errorf("it was answered %d times meanwhile (-1: nothing was stored)", answered)
		}
		if w.node("n1").Parked {
			t.Error("armed, and still parked")
		}
	})
}
