package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func taskStatus(task any) *vzpb.TaskStatus {
	c := cluster.Container{CTID: "101", Task: task.(cluster.Task)}
	return &vzpb.TaskStatus{ContainersJson: [][]byte{mustJSON(c)}}
}

// Backup answers as a leader that is deposed after the archive's last byte: the task is still open in its record.
func (f *fake) Backup(_ *vzpb.TaskRequest, s grpc.ServerStreamingServer[vzpb.TaskStatus]) error {
	out := taskStatus(cluster.Task{ID: 1, Kind: cluster.TaskBackup, Open: true})
	out.Data = []byte("archive")
	return s.Send(out)
}

func (f *fake) WatchTask(r *vzpb.WatchTaskRequest, s grpc.ServerStreamingServer[vzpb.TaskStatus]) error {
	return play(f, r, s, taskStatus)
}

func TestBackupWaitsForTheEndOfItsTask(t *testing.T) {
	for want, answer := range map[string]any{
		"(7B, paused for 12ms)": cluster.Task{ID: 1, Kind: cluster.TaskBackup, TaskResult: cluster.TaskResult{Pause: 12 * time.Millisecond}},
		"(7B)":                  status.Error(codes.NotFound, "task 1 is not its latest"),
	} {
		f := newFake(t).says("Status", &vzpb.StatusResponse{}, nil)
		f.script(answer)
		file := filepath.Join(t.TempDir(), "backup")
		if r := f.run(t, "backup", "101", "--output", file); r.code != 0 || !strings.Contains(r.out, want) {
			t.Errorf("%+v; want %q", r, want)
		}
		if got, err := os.ReadFile(file); string(got) != "archive" {
			t.Errorf("the file has %q, %v", got, err)
		}
	}
}
