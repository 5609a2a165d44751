package master

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func small(s *cluster.Spec) {
	s.Resources = cluster.Resources{CPUMilli: 1, MemoryBytes: 4 << 20, DiskBytes: 1 << 20}
}

func TestBatchSurvivesTheLeader(t *testing.T) {
	withClient(t, 3, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		t, resume1, resume2 := w.t, w.stall("n1", "create"), w.stall("n2", "create")
		for _, name := range []string{"kept", "cancelled"} {
			w.succeeds(c.CreateBatch(w.ctx, &vzpb.CreateBatchRequest{OpKey: name, Name: name, Count: 250, Start: true, SpecJson: spec(small)}))
		}
		w.succeeds(c.CancelJob(w.ctx, &vzpb.CancelJobRequest{OpKey: w.opKey(), Id: "cancelled"}))
		w.log.Elect((w.log.Leader() + 1) % 3)
		w.settle(5 * time.Second)
		resume1()
		resume2()
		if got := w.job(c, "kept"); got.State != cluster.JobDone || got.Done != 250 {
			t.Errorf("%+v", got)
		}
		if got := w.job(c, "cancelled"); got.State != cluster.JobCancelled || got.Done != 100 {
			t.Errorf("%+v", got)
		}

		running, pages := map[string]bool{}, 0
		for page := (&vzpb.Page{Size: 50}); pages == 0 || page.Token != ""; pages++ {
			r, err := c.ListContainers(w.ctx, &vzpb.ListContainersRequest{Page: page})
			w.succeeds(r, err)
			for _, one := range r.Containers {
				if ct := decodeJSON[cluster.Container](t, one.Json); ct.State == cluster.ContainerRunning {
					running[ct.Name] = true
				}
			}
			page.Token = r.NextPageToken
		}
		if len(running) != 350 || pages != 7 {
			t.Errorf("%d containers run, on %d pages", len(running), pages)
		}
	})
}

func TestBatchFailures(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		w.running(c, "taken-150", "n1")
		rev := w.state().Rev()
		for want, r := range map[codes.Code]*vzpb.CreateBatchRequest{
			codes.InvalidArgument:    {Name: "a", Count: cluster.MaxBatch + 1},
			codes.FailedPrecondition: {Name: "a", Count: cluster.MaxBatch},
			codes.AlreadyExists:      {Name: "taken", Count: 200},
			codes.OK:                 {Name: "a", Count: 200, DryRun: true},
		} {
			r.OpKey, r.SpecJson = w.opKey(), spec(small)
			_, err := c.CreateBatch(w.ctx, r)
			wantCode(w.t, r.String(), err, want)
		}
		if w.state().Rev() != rev {
			w.t.Error("the records have changed")
		}
		w.stall("n1", "start")
		w.succeeds(c.CreateBatch(w.ctx, &vzpb.CreateBatchRequest{OpKey: "k", Name: "a", Count: 3, Start: true, SpecJson: spec(small)}))
		w.settle(5 * time.Second)
		if got := w.job(c, "k"); got.State != cluster.JobFailed || !strings.Contains(got.Reason, "no such init") {
			w.t.Errorf("%+v", got)
		}
	})
}
