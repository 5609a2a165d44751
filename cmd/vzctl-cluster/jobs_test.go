package main

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (f *fake) ListJobs(_ context.Context, r *vzpb.ListJobsRequest) (*vzpb.ListJobsResponse, error) {
	return ask[*vzpb.ListJobsResponse](f, "ListJobs", r)
}

func (f *fake) CancelJob(_ context.Context, r *vzpb.CancelJobRequest) (*vzpb.JobResponse, error) {
	return ask[*vzpb.JobResponse](f, "CancelJob", r)
}

func (f *fake) CreateBatch(_ context.Context, r *vzpb.CreateBatchRequest) (*vzpb.CreateBatchResponse, error) {
	return ask[*vzpb.CreateBatchResponse](f, "CreateBatch", r)
}

func (f *fake) WatchEvents(r *vzpb.WatchEventsRequest, s grpc.ServerStreamingServer[vzpb.WatchEventsResponse]) error {
	return play(f, r, s, func(r any) *vzpb.WatchEventsResponse { return r.(*vzpb.WatchEventsResponse) })
}

func jobPage(job cluster.Job, next string) *vzpb.ListJobsResponse {
	return &vzpb.ListJobsResponse{Jobs: []*vzpb.JobResponse{{Json: mustJSON(job)}}, NextPageToken: next}
}

func TestListsFetchEveryPage(t *testing.T) {
	f := newFake(t)
	f.answer["ListJobs"] = func(r proto.Message) (proto.Message, error) {
		token := r.(*vzpb.ListJobsRequest).Page.Token
		return jobPage(cluster.Job{ID: "batch/1" + token}, map[string]string{"": "2", "2": "3"}[token]), nil
	}
	if out := f.run(t, "job", "list", "-1").ok(t).out; out != "batch/1\nbatch/12\nbatch/13\n" {
		t.Errorf("%q", out)
	}
}

func TestMigrateCancel(t *testing.T) {
	newFake(t).has(web()).run(t, "migrate", "web", "--cancel").fails(t, 4, "CONFLICT", "no migration")
	moving := web(func(c *cluster.Container) { c.Migration = "7" })
	newFake(t).has(moving).says("CancelJob", nil, status.Error(codes.FailedPrecondition, "too late")).run(t, "migrate", "web", "--cancel").fails(t, 4, "CONFLICT", "too late")

	f := newFake(t).has(moving).says("CancelJob", jobPage(cluster.Job{ID: "migration/7", State: cluster.JobRunning}, "").Jobs[0], nil)
	f.says("ListJobs", jobPage(cluster.Job{ID: "migration/7", State: cluster.JobCancelled}, ""), nil)
	doc := f.run(t, "migrate", "web", "--cancel", "-j").ok(t).doc(t)
	if req, _ := last[*vzpb.CancelJobRequest](f); req.Id != "migration/7" || doc["state"] != "cancelled" {
		t.Errorf("%v: %v", req, doc)
	}
}

func TestCreateBatch(t *testing.T) {
	create := func(format int, count string) result {
		f := newFake(t).says("Status", &vzpb.StatusResponse{Json: mustJSON(cluster.Status{Format: format})}, nil)
		f.says("CreateBatch", &vzpb.CreateBatchResponse{Job: "batch/1"}, nil)
		f.says("ListJobs", jobPage(cluster.Job{ID: "batch/1", State: cluster.JobFailed, Done: 149, Total: 150, Reason: "no init"}, ""), nil)
		return f.run(t, "create", "web", "--ostemplate", "debian", "--start", "--count", count)
	}
	create(cluster.Format4, "150").fails(t, 8, "PARTIAL", "149 of 150", "no init")
	create(cluster.Format3, "150").fails(t, 4, "CONFLICT", "upgrade")
	create(cluster.Format4, "10001").fails(t, 2, "USAGE", "10000")
}

func TestSetSendsListEdits(t *testing.T) {
	f := newFake(t).has(web()).says("SetContainer", containerResp(web()), nil)
	f.run(t, "set", "web", "--ipadd", "10.0.0.7/24", "--ipdel", "10.0.0.5").ok(t)
	want := &vzpb.ListEdit{Field: cluster.FieldAddresses, Add: []string{"10.0.0.7/24"}, Remove: []string{"10.0.0.5"}}
	if req, _ := last[*vzpb.SetContainerRequest](f); len(req.Edits) != 1 || !proto.Equal(req.Edits[0], want) {
		t.Errorf("%v", req)
	}
}

func TestEventsResumeAfterABrokenStream(t *testing.T) {
	f := newFake(t)
	f.script(&vzpb.WatchEventsResponse{Json: mustJSON([]cluster.Event{{Index: 4, Object: "node/n1"}, {Index: 5, Object: "node/n10"}})},
		status.Error(codes.Unavailable, "no leader"),
		&vzpb.WatchEventsResponse{Json: mustJSON([]cluster.Event{{Index: 6, Object: "node/n1"}}), Current: true})
	var got []cluster.Event
	f.run(t, "events", "node/n1", "-j").ok(t).into(t, &got)
	if req, _ := last[*vzpb.WatchEventsRequest](f); req.After != 5 || len(got) != 2 {
		t.Errorf("resumed after %d, printed %+v", req.After, got)
	}
}
