package master

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// failing is a container whose node n1 has died, and which neither n2 nor n3 can start: at neither does the step succeed.
func failing(w *world, c vzpb.ClusterClient, step string) (id string) {
	w.t.Helper()
	w.share()
	id = w.guarded(c, "db", "n1", 0)
	for _, n := range []string{"n2", "n3"} {
		a := w.agents[n]
		a.do(func() {
			a.stuck[step] = true
			if step == "attach" {
				a.failed = map[string]string{id: "stale file handle"}
			}
		})
	}
	w.stop("n1")
	for w.container(id).Node == "n1" {
		w.settle(100 * time.Millisecond)
	}
	return id
}

func heal(a *agent, step string) {
	a.do(func() {
		delete(a.stuck, step)
		a.failed = nil
		a.again()
	})
}

// A start that fails after a fail-over is tried on another node, once the one that failed has let go.
func TestStartFailsAfterFailOver(t *testing.T) {
	for _, step := range []string{"start", "attach"} {
		t.Run(step, func(t *testing.T) {
			inWorld(t, 3, []string{"n1", "n2", "n3"}, func(w *world) {
				t := w.t
				c, done := w.client(0)
				defer done()
				id := failing(w, c, step)
				first := w.container(id).Node
				other := map[string]string{"n2": "n3", "n3": "n2"}[first]
				w.settle(2 * time.Second)
				got := w.container(id)
				if got.Node != first || !strings.Contains(got.Reason, "could not be started on "+first) {
					t.Fatalf("after the first failure: %+v", got)
				}
				r, err := c.GetHA(w.ctx, &vzpb.GetHARequest{})
				if err != nil {
					t.Fatal(err)
				}
				if st := decodeJSON[cluster.HAStatus](t, r.Json); st.Containers[0].Problem != got.Reason {
					t.Errorf("ha status says %q", st.Containers[0].Problem)
				}
				heal(w.agents[other], step)
				w.settle(10 * time.Second)
				w.start(w.agents["n1"])
				w.settle(3 * time.Second)
				w.one(id, other)
				if got := w.container(id); got.Failover.Count != 1 || got.Reason != "" {
					t.Errorf("running again: %+v", got)
				}
			})
		})
	}
}

// A node that could not start it and falls silent may have been started anew, with another try: it is waited for like any other.
func TestFailedNodeFallsSilent(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2", "n3"}, func(w *world) {
		t := w.t
		c, done := w.client(0)
		defer done()
		for _, n := range []string{"n2", "n3"} {
			w.agents[n].do(func() { w.agents[n].stuck["stop"] = true }) // it has not heard yet that it is to let go
		}
		id := failing(w, c, "start")
		first := w.container(id).Node
		w.stop(first)
		w.settle(DefaultLeases.Takeover() - 2*time.Second)
		if got := w.container(id); got.Node != first {
			t.Fatalf("it was given away while its node may run it: %+v", got)
		}
		w.settle(5 * time.Second)
		if got := w.container(id); got.Node == first || got.Failover.Count != 2 {
			t.Errorf("after its second node's death: %+v", got)
		}
	})
}

// What can't be started anywhere does not wander for ever, and starts when it is told to.
func TestStartFailsEverywhere(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2", "n3"}, func(w *world) {
		t := w.t
		c, done := w.client(0)
		defer done()
		id := failing(w, c, "start")
		w.settle(10 * time.Minute)
		got := w.container(id)
		if n := len(got.Failover.Tried); n != 5 || !slices.Contains(got.Failover.Tried, "n2") || !slices.Contains(got.Failover.Tried, "n3") ||
			!strings.Contains(got.Reason, "stays down") || !strings.Contains(got.Reason, "no such init") {
			t.Errorf("after ten minutes: %+v", got)
		}
		rev := w.state().Rev()
		w.settle(2 * time.Hour)
		if now := w.container(id); now.Epoch != got.Epoch || w.state().Rev() != rev {
			t.Errorf("it still wanders: %+v", now)
		}
		for _, n := range []string{"n2", "n3"} {
			heal(w.agents[n], "start")
		}
		if _, err := c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: id}); err != nil {
			t.Fatal(err)
		}
		w.settle(2 * time.Second)
		if got := w.container(id); got.State != cluster.ContainerRunning || got.Reason != "" {
			t.Errorf("started by hand: %+v", got)
		}
	})
}
