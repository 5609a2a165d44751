package node

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/meminfo"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Checker is an optional interface of a [Runtime].
type Checker interface {
	// Blockers lists what prevents a live migration of a running container, without freezing it.
	Blockers(ctx context.Context, ctid string) (cluster.Blockers, error)
}

// Check implements the Node service.
func (s *server) Check(ctx context.Context, r *vzpb.NodeCheckRequest) (*vzpb.NodeCheckResponse, error) {
	if err := cmp.Or(s.a.awaitSpec(ctx, r.Ctid, r.SpecGen), s.running(r.Ctid)); err != nil {
		return nil, err
	}
	if s.a.rt.checker == nil {
		return nil, status.Error(codes.Unimplemented, "this runtime cannot check containers")
	}
	found, err := s.a.rt.checker.Blockers(ctx, r.Ctid)
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "check %s: %v", r.Ctid, err)
	}
	const maxBlockers = 100
	raw, err := json.Marshal(found[:min(len(found), maxBlockers)])
	return &vzpb.NodeCheckResponse{Json: raw}, err
}

// CheckStart implements the Node service.
func (s *server) CheckStart(ctx context.Context, r *vzpb.CheckStartRequest) (*vzpb.CheckStartResponse, error) {
	if s.a.rt.starts == nil {
		return nil, status.Error(codes.Unimplemented, "this runtime cannot check a start")
	}
	var c cluster.Container
	if err := json.Unmarshal(r.ContainerJson, &c); err != nil || cluster.ValidateCTID(c.CTID) != nil {
		return nil, status.Error(codes.InvalidArgument, "not a container's record")
	}
	if free, err := meminfo.Free(); err == nil && free < r.MemoryBytes {
		return nil, status.Errorf(codes.FailedPrecondition, "no room for its %d MiB of memory: %d MiB are free with swap", r.MemoryBytes>>20, free>>20)
	}
	if err := s.a.rt.starts.CheckStart(ctx, c, r.Part); err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	return &vzpb.CheckStartResponse{}, nil
}

// awaitSpec waits for a change of parameters, which reaches the agent on another way than a request that follows it.
func (a *Agent) awaitSpec(ctx context.Context, ctid string, gen uint64) error {
	ctx, cancel := context.WithTimeout(ctx, 8*time.Second)
	defer cancel()
	for {
		a.mu.Lock()
		c, have := a.liveCopy(ctid)
		pending := have && c.State == cluster.CopyRunning && c.SpecGen < gen && !a.failed(ctid, orderSpec, gen)
		a.mu.Unlock()
		if !pending {
			return nil
		}
		if wait.Sleep(ctx, 20*time.Millisecond) != nil {
			return status.Errorf(codes.Aborted, "the last change of container %s is not applied yet", ctid)
		}
	}
}
