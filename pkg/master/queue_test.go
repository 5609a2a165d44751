package master

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// withClient runs f in a world with a template and a client.
func withClient(t *testing.T, masters int, nodes []string, f func(w *world, c vzpb.ClusterClient)) {
	inWorld(t, masters, nodes, func(w *world) {
		w.template("t")
		c, done := w.client(0)
		defer done()
		f(w, c)
	})
}

// succeeds fails the test if a call has failed.
func (w *world) succeeds(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// stall has an agent ignore one role and phase until resume is called.
func (w *world) stall(node, at string) (resume func()) {
	a := w.agents[node]
	a.do(func() { a.stuck[at] = true })
	return func() {
		a.do(func() {
			delete(a.stuck, at)
			a.again()
		})
		w.settle(10 * time.Second)
	}
}

// queued orders a migration and returns its ID.
func (w *world) queued(c vzpb.ClusterClient, name, to string) string {
	w.t.Helper()
	m, err := w.migrate(c, name, to)
	w.succeeds(m, err)
	w.settle(2 * time.Second)
	return m.ID
}

func (w *world) job(c vzpb.ClusterClient, id string) cluster.Job {
	w.t.Helper()
	r, err := c.ListJobs(w.ctx, &vzpb.ListJobsRequest{Id: id})
	w.succeeds(r, err)
	return decodeJSON[cluster.Job](w.t, r.Jobs[0].Json)
}

func TestCancelInEveryPhase(t *testing.T) {
	for _, tc := range []struct {
		phase           cluster.Phase
		node, stall     string
		frozen, tooLate bool
	}{
		{cluster.PhasePending, "n1", "source/copy", false, false},
		{cluster.PhasePrepare, "n1", "source/prepare", false, false},
		{cluster.PhaseCopy, "n1", "source/copy", false, false},
		{cluster.PhaseSwitch, "n2", "target/switch", true, false},
		{cluster.PhaseCommitted, "n2", "target/committed", true, true},
		{cluster.PhaseDone, "n1", "source/done", false, true},
	} {
		t.Run(string(tc.phase), func(t *testing.T) {
			withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
				t, ctid := w.t, w.running(c, "web", "n1")
				resume, cleanUp := w.stall(tc.node, tc.stall), w.stall("n2", "target/aborting")
				if tc.phase == cluster.PhasePending {
					w.queued(c, w.running(c, "a", "n1"), "n2")
					w.queued(c, w.running(c, "b", "n1"), "n2")
				}
				id := w.queued(c, "web", "n2")
				if got := w.migration(id).Phase; got != tc.phase {
					t.Fatalf("in phase %s", got)
				}
				if r, err := c.ListContainers(w.ctx, &vzpb.ListContainersRequest{Name: "web"}); err != nil || r.Containers[0].Frozen != tc.frozen {
					t.Errorf("want frozen=%v: %v, %v", tc.frozen, r, err)
				}
				code, node, state := codes.OK, "n1", cluster.JobCancelled
				if tc.tooLate {
					code, node, state = codes.FailedPrecondition, "n2", cluster.JobDone
				}
				for _, next := range []func(){resume, cleanUp, func() {}} { // again while it is aborting, and when it has ended
					phase := w.migration(id).Phase
					_, err := c.CancelJob(w.ctx, &vzpb.CancelJobRequest{OpKey: w.opKey(), Id: "migration/" + id})
					wantCode(t, "cancel in "+string(phase), err, code)
					next()
				}
				w.one(ctid, node)
				if got := w.job(c, "migration/"+id); got.State != state {
					t.Errorf("%+v", got)
				}
			})
		})
	}
}

func TestQueuedMigration(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3"}, func(w *world, c vzpb.ClusterClient) {
		t := w.t
		w.succeeds(c.SetMigrationLimits(w.ctx, &vzpb.SetMigrationLimitsRequest{OpKey: w.opKey(), Outbound: 1}))
		resume := w.stall("n1", "source/copy")
		w.queued(c, w.running(c, "first", "n1"), "n2")
		moves, stays := w.running(c, "moves", "n1"), w.running(c, "stays", "n1")
		waiting, dropped := w.queued(c, moves, "n2"), w.queued(c, stays, "n3")
		w.succeeds(c.CordonNode(w.ctx, &vzpb.CordonNodeRequest{OpKey: w.opKey(), Name: "n3", Cordon: true}))
		w.settle(2 * time.Minute) // far beyond the prepare timeout
		if got := w.job(c, "migration/"+waiting); got.State != cluster.JobQueued {
			t.Errorf("%+v", got)
		}
		if got := w.job(c, "migration/"+dropped); got.State != cluster.JobFailed || !strings.Contains(got.Reason, "cordoned") {
			t.Errorf("%+v", got)
		}
		if r, err := c.Verify(w.ctx, &vzpb.VerifyRequest{}); err != nil || bytes.Contains(r.Json, []byte("migration-stuck")) {
			t.Errorf("%v, %v", r, err)
		}
		resume()
		w.one(moves, "n2")
		w.one(stays, "n1")
	})
}

func TestSchedulerChoosesTheTarget(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3", "n4"}, func(w *world, c vzpb.ClusterClient) {
		n3 := w.agents["n3"]
		n3.do(func() { n3.info.Features.CPUFlags = nil })
		w.running(c, "other", "n2")
		ctid := w.running(c, "web", "n1")
		w.queued(c, ctid, "")
		w.one(ctid, "n4")
		// Without its processes it may go to a node with another CPU.
		w.succeeds(c.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: ctid}))
		w.settle(2 * time.Second)
		w.succeeds(w.migrate(c, ctid, "n3"))
	})
}

// A switchover lets another migration's start pass, but does not wait for its transfer.
func TestSwitchoverWaitsOnlyBriefly(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3"}, func(w *world, c vzpb.ClusterClient) {
		slow, fast := w.running(c, "slow", "n3"), w.running(c, "fast", "n1")
		w.stall("n3", "source/copy")
		w.succeeds(w.migrate(c, slow, "n2"))
		m, err := w.migrate(c, fast, "n2")
		w.succeeds(m, err)
		w.settle(250 * time.Millisecond)
		if got := w.migration(m.ID); !got.Waiting() {
			w.t.Errorf("in phase %s", got.Phase)
		}
		w.settle(500 * time.Millisecond)
		w.one(fast, "n2")
	})
}
