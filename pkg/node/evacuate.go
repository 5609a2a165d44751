package node

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	// masterPatience is how long a host shutdown waits for a leader.
	masterPatience = time.Minute
	evacuationPoll = time.Second
)

type maintenanceCall func(context.Context, vzpb.ShutdownClient) (*vzpb.MaintenanceResponse, error)

// evacuate has the masters empty this node, and waits for the job to end. Containers that cannot migrate live stay, unless their own fallback says otherwise.
func (a *Agent) evacuate(ctx context.Context, deadline time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, deadline+masterPatience)
	defer cancel()
	req := &vzpb.EvacuateSelfRequest{OpKey: "shutdown-" + rand.Text(), Node: a.cfg.Name, Fallback: string(cluster.FallbackLeave), DeadlineNs: int64(deadline)}
	job, err := a.askMasters(ctx, func(ctx context.Context, c vzpb.ShutdownClient) (*vzpb.MaintenanceResponse, error) {
		return c.EvacuateSelf(ctx, req)
	})
	for err == nil && job.State.Open() {
		time.Sleep(evacuationPoll)
		job, err = a.askMasters(ctx, func(ctx context.Context, c vzpb.ShutdownClient) (*vzpb.MaintenanceResponse, error) {
			return c.GetEvacuation(ctx, &vzpb.GetMaintenanceRequest{Id: job.ID, Node: a.cfg.Name})
		})
	}
	if err == nil && job.State != cluster.JobDone {
		err = fmt.Errorf("evacuation %s is %s: %s", job.ID, job.State, job.Reason)
	}
	return err
}

// askMasters tries the masters in turn until one accepts or refuses the call.
func (a *Agent) askMasters(ctx context.Context, call maintenanceCall) (job cluster.Maintenance, err error) {
	ctx, cancel := context.WithTimeout(ctx, masterPatience)
	defer cancel()
	for {
		for _, addr := range a.masters() {
			job, err = a.askMaster(ctx, addr, call)
			switch status.Code(err) {
			case codes.OK, codes.FailedPrecondition, codes.InvalidArgument, codes.PermissionDenied, codes.NotFound:
				return job, err
			}
		}
		if a.sleepJitter(ctx, evacuationPoll) != nil {
			return job, fmt.Errorf("no master answers: %w", err)
		}
	}
}

func (a *Agent) askMaster(ctx context.Context, addr string, call maintenanceCall) (job cluster.Maintenance, err error) {
	conn, err := a.cfg.Dial(addr, a.cfg.Identity.Client(identity.AnyMaster))
	if err != nil {
		return job, err
	}
	defer conn.Close()
	resp, err := call(ctx, vzpb.NewShutdownClient(conn))
	if err == nil {
		err = json.Unmarshal(resp.Json, &job)
	}
	return job, err
}
