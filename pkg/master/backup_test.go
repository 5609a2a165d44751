package master

import (
	"errors"
	"io"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// WriteBackup implements the Node service. It reports the task's end one period later.
func (a *agent) WriteBackup(stream grpc.ClientStreamingServer[vzpb.WriteBackupRequest, vzpb.Written]) error {
	first, err := stream.Recv()
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	ended := &vzpb.TaskReport{Ctid: first.GetTask().Ctid, Task: first.GetTask().Task, ResultJson: []byte("{}")}
	time.AfterFunc(a.period, func() { a.do(func() { a.tasks = append(a.tasks, ended) }) })
	return stream.SendAndClose(&vzpb.Written{})
}

// A node that is busy writing may be unknown for a while. Its lease still runs, and so does the task.
func TestRestoreWaitsForSilentNode(t *testing.T) {
	inWorld(t, 1, nil, func(w *world) {
		a := newAgent("n1")
		a.info.Tasks, a.period = true, w.leader().cfg.Leases.Silent()+2*time.Second
		w.start(a)
		w.settle(time.Second)
		c, done := w.client(0)
		defer done()
		stream, err := c.RestoreBackup(w.ctx)
		if err != nil {
			w.t.Fatal(err)
		}
		header := &vzpb.RestoreBackupRequest_Header{OpKey: w.opKey(), Name: "db", SpecJson: spec()}
		if err := stream.Send(&vzpb.RestoreBackupRequest{Part: &vzpb.RestoreBackupRequest_Header_{Header: header}}); err != nil {
			w.t.Fatal(err)
		}
		made, err := stream.CloseAndRecv()
		if err != nil {
			w.t.Fatal(err)
		}
		if task := decodeJSON[cluster.Container](w.t, made.Json).Task; task.Open || task.Error != "" {
			w.t.Errorf("its task is %+v", task)
		}
	})
}
