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
	"github.com/vzcluster/vzcluster/pkg/internal/caution"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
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
	inTime, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	if err := cmp.Or(s.a.awaitSpec(ctx, r.Ctid, r.SpecGen), s.running(r.Ctid)); err != nil {
		return nil, err
	}
	if s.a.rt.checker == nil {
		return nil, status.Error(codes.Unimplemented, "this runtime cannot check containers")
	}
	found, warning, err := s.a.check(inTime, r.Ctid, r.SpecGen)
	if err != nil && ctx.Err() != nil { // the answer can arrive before the caller has seen its own deadline
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if err != nil && inTime.Err() != nil {
		found, err = census.Late(checkLimit), nil
	}
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "check %s: %v", r.Ctid, err)
	}
	const maxBlockers = 100
	raw, err := json.Marshal(found[:min(len(found), maxBlockers)])
	return &vzpb.NodeCheckResponse{Json: raw, Warning: warning}, err
}

// checkLimit is how long an answer may take. Masters wait a little longer.
const checkLimit = 10 * time.Second

// check is the one look for a container's blockers that is under way. All who ask meanwhile share it, and it ends when the last has left.
type check struct {
	specGen uint64
	askers  int // guarded by the agent's mu; 0: it is ending
	cancel  context.CancelFunc
	done    chan struct{}
	found   cluster.Blockers
	warning string
	err     error
}

func (a *Agent) check(ctx context.Context, ctid string, specGen uint64) (_ cluster.Blockers, warning string, _ error) {
	for {
		c, joined := a.joinCheck(ctid, specGen)
		select {
		case <-c.done:
			if joined {
				return c.found, c.warning, c.err
			}
		case <-ctx.Done():
			if joined {
				a.leaveCheck(c)
			}
			return nil, "", ctx.Err()
		}
	}
}

// joinCheck returns the container's check, which it begins if there is none. One that is ending, or is of older parameters, is not joined.
func (a *Agent) joinCheck(ctid string, specGen uint64) (_ *check, joined bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.workers.edit(ctid)
	if c := w.check; c != nil {
		if joined = c.askers > 0 && c.specGen >= specGen; joined {
			c.askers++
		}
		return c, joined
	}
	ctx, cancel := context.WithCancel(a.ctx)
	c := &check{specGen: specGen, askers: 1, cancel: cancel, done: make(chan struct{})}
	w.check = c
	go func() {
		defer close(c.done)
		defer cancel()
		ctx, heard := caution.Listen(ctx)
		c.found, c.err = a.rt.checker.Blockers(ctx, ctid)
		c.warning = heard()
		a.mu.Lock()
		defer a.mu.Unlock()
		a.workers.edit(ctid).check = nil
	}()
	return c, true
}

func (a *Agent) leaveCheck(c *check) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c.askers--; c.askers == 0 {
		c.cancel()
	}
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
	s.a.mu.Lock()
	lacks := r.Part == vzpb.CheckStartRequest_APPLICATION && s.a.templates[c.Digest] == nil
	s.a.mu.Unlock()
	if lacks {
		return nil, status.Errorf(codes.NotFound, "template %s is not on node %s", c.Spec.Template, s.a.cfg.Name)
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
		pending := a.specPending(ctid, gen)
		a.mu.Unlock()
		if !pending {
			return nil
		}
		if wait.Sleep(ctx, 20*time.Millisecond) != nil {
			return status.Errorf(codes.Aborted, "the last change of container %s is not applied yet", ctid)
		}
	}
}

// specPending tells whether a change of a running container's parameters has yet to be tried. Called with mu held.
func (a *Agent) specPending(ctid string, gen uint64) bool {
	c, have := a.liveCopy(ctid)
	return have && c.State == cluster.CopyRunning && c.SpecGen < gen && !a.failed(ctid, orderSpec, gen)
}
