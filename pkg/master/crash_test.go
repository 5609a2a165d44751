package master

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/notify"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// crashWorld has the container db on n1, with high availability, and a target that was stored before the topics of crashes existed.
// Nothing can be sent to that, so its notifications stay pending.
type crashWorld struct {
	*world
	c     vzpb.ClusterClient
	id    string
	since store.Rev
}

func inCrashWorld(t *testing.T, f func(w crashWorld)) {
	inWorld(t, 3, []string{"n1", "n2"}, func(w *world) {
		for _, a := range w.agents {
			a.do(func() { a.info.Features.Format, a.info.Tasks = cluster.Format6, true })
		}
		w.share()
		c, done := w.client(0)
		defer done()
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			tx.NotifyTargets().Put(cluster.NotifyTarget{Name: "ops", Topics: cluster.Topics()[:4]})
			tx.NotifyTargets().Put(cluster.NotifyTarget{Name: "chosen", Topics: cluster.Topics()[:4], Chosen: true})
			return nil
		}))
		id := w.guarded(c, "db", "n1", 0)
		f(crashWorld{w, c, id, w.state().Rev()})
	})
}

func (w crashWorld) db() cluster.Container { return w.container(w.id) }

func (w crashWorld) order() *vzpb.ContainerOpRequest {
	return &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: w.id}
}

func (w crashWorld) policy(p cluster.RestartPolicy) {
	w.succeeds(w.c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: w.id, Fields: []string{cluster.FieldRestart},
		SpecJson: spec(func(s *cluster.Spec) { s.Restart = p })}))
}

// end ends db's init. Without a code its node does not say how.
func (w crashWorld) end(code string) {
	w.t.Helper()
	w.runsOn(w.db().Node)
	a := w.agents[w.db().Node]
	a.do(func() {
		cp := a.copy(w.id, cluster.CopyRunning)
		cp.State, cp.WarningCode, cp.WarningGen = string(cluster.CopyStopped), code, cp.RunGen
		cp.Warning = map[string]string{cluster.CodeCrashed: "init was killed by SIGKILL", cluster.CodeExited: "init powered the container off"}[code]
	})
	w.settle(100 * time.Millisecond)
}

// loop crashes db n times, and returns in the pause after the last.
func (w crashWorld) loop(n int) {
	w.t.Helper()
	for range n {
		if next := w.db().Restarts.Next; !next.IsZero() {
			w.settle(time.Until(next) + time.Second)
		}
		w.end(cluster.CodeCrashed)
	}
}

// runsOn checks the record, and all copies that run on nodes which are there.
func (w crashWorld) runsOn(node string) {
	w.t.Helper()
	on := ""
	for name, a := range w.agents {
		if w.node(name).State == cluster.NodeOnline && slices.ContainsFunc(a.states(), func(s string) bool { return strings.HasPrefix(s, w.id+"@") && strings.HasSuffix(s, "running") }) {
			on += name
		}
	}
	if c := w.db(); on != node || (c.State == cluster.ContainerRunning) != (node != "") {
		w.t.Fatalf("it runs on %q, want %q: %+v", on, node, c)
	}
}

// finds compares what verify says of db's crashes.
func (w crashWorld) finds(want string) {
	w.t.Helper()
	r, err := w.c.Verify(w.ctx, &vzpb.VerifyRequest{Ctid: w.id})
	w.succeeds(r, err)
	var got []string
	for _, f := range decodeJSON[[]cluster.Finding](w.t, r.Json) {
		got = append(got, fmt.Sprint(f.Severity, " ", f.Code))
	}
	if strings.Join(got, ",") != want {
		w.t.Errorf("verify finds %s, want %q", r.Json, want)
	}
}

func (w crashWorld) told(topic cluster.Topic) []cluster.Delivery {
	return slices.DeleteFunc(notify.Pending(w.state(), "ops"), func(d cluster.Delivery) bool { return d.Topic != topic })
}

// events are db's since it began to run.
func (w crashWorld) events() (all string) {
	ctx, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	stream, err := w.c.WatchEvents(ctx, &vzpb.WatchEventsRequest{After: uint64(w.since)})
	w.succeeds(stream, err)
	for r, err := stream.Recv(); err == nil; r, err = stream.Recv() {
		for _, e := range decodeJSON[[]cluster.Event](w.t, r.Json) {
			if e.Object == "container/"+w.id {
				all += e.What + ": " + e.Why + "\n"
			}
		}
	}
	return all
}

func TestRestartPolicies(t *testing.T) {
	const crash, poweroff, untold = cluster.CodeCrashed, cluster.CodeExited, ""
	for _, tc := range []struct {
		policy        cluster.RestartPolicy
		end           string
		oldAgent      bool
		runs, finding string
		crashes       int
	}{
		{"", crash, false, "n1", "note crashed", 1},
		{"", poweroff, false, "", "", 0},
		{"", untold, false, "n1", "note crashed", 1},
		{"", untold, true, "", "problem not-restarted", 0},
		{cluster.RestartNo, crash, false, "", "problem crashed", 1},
		{cluster.RestartNo, untold, true, "", "", 0},
		{cluster.RestartAlways, poweroff, false, "n1", "", 0},
		{cluster.RestartAlways, untold, true, "n1", "", 0},
	} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			inCrashWorld(t, func(w crashWorld) {
				if a := w.agents["n1"]; tc.oldAgent {
					a.do(func() { a.info.Features.Format = cluster.Format5 })
				}
				w.policy(tc.policy)
				w.end(tc.end)
				w.settle(time.Minute)
				w.runsOn(tc.runs)
				w.finds(tc.finding)
				if told, events := w.told(cluster.TopicCrash), w.events(); len(told) != tc.crashes || strings.Count(events, "crashed on n1") != tc.crashes {
					w.t.Errorf("told %+v, and the events are\n%s", told, events)
				}
				w.succeeds(w.c.StopContainer(w.ctx, w.order()))
				w.settle(time.Second)
				w.finds("")
			})
		})
	}
}

func TestLatePoweroffIsNoCrash(t *testing.T) {
	inCrashWorld(t, func(w crashWorld) {
		w.end("")
		a := w.agents["n1"]
		a.do(func() {
			a.copies[0].Warning, a.copies[0].WarningCode = "init powered the container off", cluster.CodeExited
		})
		w.settle(time.Second)
		if c := w.db(); c.Want != cluster.WantStopped || c.Restarts.Crashes > 0 || c.CurrentWarning() != "" {
			w.t.Errorf("%+v", c)
		}
	})
}

func TestCrashLoopIsGivenUp(t *testing.T) {
	inCrashWorld(t, func(w crashWorld) {
		for i, pause := range []time.Duration{1, 3, 9, 27, 81} {
			w.end(cluster.CodeCrashed)
			w.finds("problem restarting")
			w.settle(pause*time.Second - 200*time.Millisecond)
			w.runsOn("")
			w.settle(time.Second)
			switch i {
			case 1:
				w.succeeds(w.c.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: w.id, To: "n2"}))
			case 2:
				w.log.Elect((w.log.Leader() + 1) % 3)
			}
			w.settle(5 * time.Second)
		}
		if told := w.told(cluster.TopicContainerDown); len(told) > 0 {
			w.t.Errorf("too early: %+v", told)
		}
		w.end(cluster.CodeCrashed)
		w.settle(15 * time.Minute)
		w.runsOn("")
		w.finds("problem not-restarted")
		told, events := w.told(cluster.TopicContainerDown), w.events()
		if len(told) != 1 || !strings.Contains(told[0].Detail, "after 5 restarts") || !strings.Contains(events, "stays down on n2: ") || len(notify.Pending(w.state(), "chosen")) > 0 {
			w.t.Errorf("told %+v, and the events are\n%s", told, events)
		}
		w.succeeds(w.c.StartContainer(w.ctx, w.order()))
		w.settle(time.Second)
		if r := w.db().Restarts; r.Count != 0 || r.Total != 5 || r.Crashes != 6 {
			w.t.Errorf("after a start: %+v", r)
		}
		w.loop(3)
		w.settle(11 * time.Minute)
		if w.end(cluster.CodeCrashed); !strings.Contains(w.db().Reason, "restart 1 of 5") {
			w.t.Errorf("after a calm time: %s", w.db().Reason)
		}
	})
}

func TestFailingRestartsCount(t *testing.T) {
	inCrashWorld(t, func(w crashWorld) {
		a := w.agents["n1"]
		a.do(func() { a.stuck["start"] = true })
		w.end(cluster.CodeCrashed)
		w.settle(3 * time.Minute)
		if c := w.db(); !c.NotRestarted() || !strings.Contains(c.Reason, "no such init") {
			w.t.Errorf("%+v", c)
		}
		limittest.Measured(w.t, "automatic restarts in a row", int(w.db().Restarts.Total))
	})
}

// Each comes in a pause of 81 s.
func TestOrdersBeforeARestart(t *testing.T) {
	for name, tc := range map[string]struct {
		do         func(w crashWorld)
		soon, late string // where it runs
	}{
		"nothing": {func(crashWorld) {}, "", "n1"},
		"start":   {func(w crashWorld) { w.succeeds(w.c.StartContainer(w.ctx, w.order())) }, "n1", "n1"},
		"restart": {func(w crashWorld) { w.succeeds(w.c.RestartContainer(w.ctx, w.order())) }, "n1", "n1"},
		"stop":    {func(w crashWorld) { w.succeeds(w.c.StopContainer(w.ctx, w.order())) }, "", ""},
		"set":     {func(w crashWorld) { w.policy(cluster.RestartNo) }, "", ""},
		"migrate": {func(w crashWorld) {
			w.succeeds(w.c.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: w.id, To: "n2"}))
		}, "n2", "n2"},
		"evacuate": {func(w crashWorld) {
			w.succeeds(w.c.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}}))
		}, "n2", "n2"},
		"boot":     {func(w crashWorld) { w.agents["n1"].reboot() }, "n1", "n1"},
		"failover": {func(w crashWorld) { w.stop("n1") }, "n2", "n2"},
		"leader":   {func(w crashWorld) { w.log.Elect((w.log.Leader() + 1) % 3) }, "", "n1"},
	} {
		t.Run(name, func(t *testing.T) {
			inCrashWorld(t, func(w crashWorld) {
				w.loop(5)
				tc.do(w)
				w.settle(40 * time.Second)
				w.runsOn(tc.soon)
				w.settle(time.Minute)
				w.runsOn(tc.late)
			})
		})
	}
}

func TestDestroyBeforeARestart(t *testing.T) {
	inCrashWorld(t, func(w crashWorld) {
		w.loop(3)
		w.succeeds(w.c.DestroyContainer(w.ctx, w.order()))
		if w.settle(time.Minute); w.state().Containers().Len() > 0 || len(w.agents["n1"].states()) > 0 {
			w.t.Errorf("n1 holds %v", w.agents["n1"].states())
		}
	})
}

func TestRestartWaitsForASnapshot(t *testing.T) {
	inCrashWorld(t, func(w crashWorld) {
		w.loop(3)
		w.succeeds(w.c.CreateContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: w.id, Snapshot: "s"}))
		w.settle(time.Minute)
		w.runsOn("")
		a, ended := w.agents["n1"], &vzpb.TaskReport{Ctid: w.id, Task: w.db().Task.ID, ResultJson: []byte("{}")}
		a.do(func() { a.tasks = append(a.tasks, ended) })
		w.settle(time.Second)
		w.runsOn("n1")
	})
}

// The start of the failover has succeeded, so its retries on other nodes do not apply.
func TestCrashAfterAFailover(t *testing.T) {
	inCrashWorld(t, func(w crashWorld) {
		w.stop("n1")
		w.settle(30 * time.Second)
		w.end(cluster.CodeCrashed)
		w.settle(2 * time.Second)
		if w.runsOn("n2"); len(w.db().Failover.Tried) > 0 {
			w.t.Errorf("%+v", w.db().Failover)
		}
	})
}

func TestDeadNodeIsToldOnce(t *testing.T) {
	inCrashWorld(t, func(w crashWorld) {
		for i := range 49 {
			w.succeeds(w.c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: fmt.Sprint("web", i), On: "n1",
				SpecJson: spec(func(s *cluster.Spec) { s.Resources.CPUMilli, s.Resources.MemoryBytes = 10, 16<<20 })}))
			w.succeeds(w.c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: fmt.Sprint("web", i)}))
		}
		w.succeeds(w.c.CordonNode(w.ctx, &vzpb.CordonNodeRequest{OpKey: w.opKey(), Name: "n2", Cordon: true}))
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			tx.Nodes().Put(cluster.Node{Name: "enrolled", State: cluster.NodeOffline})
			tx.Nodes().Put(cluster.Node{Name: "serviced", State: cluster.NodeOffline, BootID: "b", Cordoned: true, Maintenance: cluster.NodeMaintenance{State: cluster.NodeDrained}})
			return nil
		}))
		w.settle(3 * time.Second)
		w.stop("n1")
		w.settle(30 * time.Second)
		if all := notify.Pending(w.state(), "ops"); len(all) != 1 || all[0].Title != "Node n1 is offline" {
			w.t.Errorf("at first: %+v", all)
		}
		w.settle(time.Minute)
		told := w.told(cluster.TopicContainerDown)
		if len(told) != 1 || !strings.HasPrefix(told[0].Title, "50 container(s) of the offline node n1 have not failed over: "+w.id+" (db), ") ||
			!strings.Contains(told[0].Detail, "cordoned") || !strings.Contains(told[0].Detail, "(web48): it has no high availability") {
			w.t.Errorf("later: %+v", told)
		}
		if events := w.events(); strings.Contains(events, "running on") || !strings.Contains(events, "unknown on the offline node n1: its node n1 died, and no other can start it") {
			w.t.Errorf("the events are\n%s", events)
		}
	})
}

func TestRestartsWaitForTheirFormat(t *testing.T) {
	inCrashWorld(t, func(w crashWorld) {
		w.settle(time.Millisecond) // the leader raises the format again at a full second
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			meta := tx.Meta()
			meta.Format = cluster.Format5
			tx.SetMeta(meta)
			return nil
		}))
		if w.end(cluster.CodeCrashed); w.db().Want != cluster.WantStopped || w.db().Restarts != (cluster.Restarts{}) {
			w.t.Errorf("%+v", w.db())
		}
	})
}
