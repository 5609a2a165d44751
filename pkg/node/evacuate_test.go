package node_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// evacuator is a master whose evacuation ends at a given time.
type evacuator struct {
	vzpb.UnimplementedShutdownServer
	code codes.Code
	end  time.Time
}

func (e *evacuator) EvacuateSelf(ctx context.Context, _ *vzpb.EvacuateSelfRequest) (*vzpb.MaintenanceResponse, error) {
	return e.GetEvacuation(ctx, nil)
}

func (e *evacuator) GetEvacuation(context.Context, *vzpb.GetMaintenanceRequest) (*vzpb.MaintenanceResponse, error) {
	job := cluster.Maintenance{State: cluster.JobRunning}
	if time.Now().After(e.end) {
		job.State = cluster.JobDone
	}
	b, _ := json.Marshal(job)
	return &vzpb.MaintenanceResponse{Json: b}, status.Error(e.code, "no")
}

// However the evacuation ends, the shutdown goes on and stops what is left.
func TestShutdownWaitsForTheEvacuation(t *testing.T) {
	for name, tc := range map[string]struct {
		code        codes.Code
		takes, wait time.Duration
	}{
		"done":      {codes.OK, 30 * time.Second, 30 * time.Second},
		"refused":   {codes.FailedPrecondition, time.Hour, 0},
		"no leader": {codes.Unavailable, time.Hour, time.Minute},
		"stuck":     {codes.OK, time.Hour, 2 * time.Minute},
	} {
		inWorld(t, func(w *world) {
			start, rt := time.Now(), &slowStop{Runtime: nodetest.New("n1", t.TempDir())}
			w.serve("m2:7700", func(s *grpc.Server) {
				vzpb.RegisterShutdownServer(s, &evacuator{code: tc.code, end: start.Add(tc.takes)})
			})
			a, err := node.New(node.Config{Name: "n1", Masters: []string{"m1:7700", "m2:7700"}, Listener: w.listen("n1:7710"), DataDir: t.TempDir(),
				RunDir: t.TempDir(), Identity: identitytest.Node("n1"), Runtime: rt, Dial: w.dial,
				HostShutdown: func() bool { return true }, EvacuateDeadline: time.Minute})
			if err != nil {
				w.t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(w.ctx, time.Second)
			defer cancel()
			err = a.Run(ctx)
			if took := time.Since(start); err != nil || !rt.stopped.Load() || took < tc.wait || took > tc.wait+20*time.Second {
				t.Errorf("%s: after %v of virtual time, stopped = %v, err = %v", name, took, rt.stopped.Load(), err)
			}
		})
	}
}
