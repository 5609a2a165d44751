package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maxCount is how many containers CreateContainers stores in its one transaction.
const maxCount = 100

// CreateContainers implements the Cluster service.
func (s *Server) CreateContainers(ctx context.Context, r *vzpb.CreateContainerRequest) (*vzpb.ListContainersResponse, error) {
	w, err := s.batchRequest(ctx, r, maxCount)
	if err != nil {
		return nil, err
	}
	c := &provision.Call{Method: "CreateContainers", Key: r.OpKey, Hash: requestHash(r), DryRun: r.DryRun, Starts: r.Start, Caller: callerOf(ctx)}
	if c.Voters, err = s.votersFor(ctx, w.Spec); err != nil {
		return nil, err
	}
	for i := range r.Count {
		one := w
		one.Name = fmt.Sprintf("%s-%d", r.Name, i+1)
		c.Requests = append(c.Requests, one)
	}
	if err := s.create(ctx, c); err != nil && !errors.Is(err, record.ErrDryRun) {
		return nil, err
	}
	if c.Replayed { // the operation remembers the first one; the names say the rest
		for _, w := range c.Requests {
			if ct, ok := c.State.FindContainer(w.Name); ok {
				c.Made = append(c.Made, ct)
			}
		}
	}
	var unchecked []string
	if r.Start {
		if unchecked, err = s.refuseStarts(ctx, c.Made); err != nil {
			return nil, err
		}
	}
	made, err := answerEach(slices.Values(c.Made), containerResponse)
	if len(made) > 0 {
		warn(warn(made[0], cluster.CodeUnchecked, unchecked...), cluster.CodeSpareLost, c.Warnings...)
	}
	return &vzpb.ListContainersResponse{Containers: made}, err
}

// CreateBatch implements the Cluster service.
func (s *Server) CreateBatch(ctx context.Context, r *vzpb.CreateBatchRequest) (*vzpb.CreateBatchResponse, error) {
	req, err := s.batchRequest(ctx, &vzpb.CreateContainerRequest{Name: r.Name, On: r.On, SpecJson: r.SpecJson, Count: r.Count}, cluster.MaxBatch)
	if err != nil {
		return nil, err
	}
	voters, err := s.votersFor(ctx, req.Spec)
	if err != nil {
		return nil, err
	}
	if err := s.probeAddresses(ctx, r.OpKey, req.Spec.Net, int(r.Count), r.On); err != nil {
		return nil, err
	}
	if err := s.refuseMissingTemplate(ctx, r.OpKey, req.Spec.Template); err != nil {
		return nil, err
	}
	if err := s.refuseApplication(ctx, r.OpKey, req.Spec); err != nil {
		return nil, err
	}
	b := cluster.Batch{Name: r.Name, On: r.On, Spec: req.Spec, Count: int(r.Count), Start: r.Start}
	var members []cluster.Container
	var lost []string
	begin := func(dry bool) (id string, err error) {
		check := func(t *Term, tx *placement.Txn, now time.Time) (_ string, err error) {
			if members, lost, err = t.Provision.CheckBatch(tx, b, voters, now); err != nil {
				return "", err
			}
			if dry {
				return "", record.ErrDryRun
			}
			return t.Provision.BeginBatch(tx, b, now)
		}
		err = s.awaitingRoom(ctx, func() (err error) {
			_, id, _, err = s.reserve(ctx, "CreateBatch", r, check)
			return err
		})
		return id, err
	}
	id, err := begin(r.DryRun || len(b.Spec.Binds) > 0)
	if errors.Is(err, record.ErrDryRun) {
		if err := s.refuseBinds(ctx, members); err != nil {
			return nil, err
		}
		if !r.DryRun {
			id, err = begin(false)
		}
	}
	if errors.Is(err, record.ErrDryRun) {
		out := &vzpb.CreateBatchResponse{Nodes: map[string]uint32{}}
		for _, c := range members {
			out.Nodes[c.Node]++
		}
		if err = nil; r.Start {
			out.Warnings, err = s.refuseStarts(ctx, members)
		}
		out.Warnings = append(out.Warnings, lost...)
		return out, err
	}
	if err != nil {
		return nil, err
	}
	return &vzpb.CreateBatchResponse{Job: "batch/" + id, Warnings: lost}, nil
}

// batchRequest validates a request for up to limit containers.
func (s *Server) batchRequest(ctx context.Context, r *vzpb.CreateContainerRequest, limit uint32) (req provision.Request, err error) {
	if r.Count < 1 || r.Count > limit {
		return req, rpcerr.Invalid("count", fmt.Sprint(r.Count), fmt.Sprintf("out of range: 1 to %d in one call", limit), "create more with another call")
	}
	if r.Start && !r.DryRun {
		return req, rpcerr.Invalid("start", "true", "this call starts nothing", "call CreateBatch")
	}
	if cluster.AllDigits(r.Name) {
		return req, rpcerr.Invalid("name", r.Name, "a number can't be given to several containers", "give a name: they are called NAME-1, NAME-2 and so on")
	}
	if req, err = createRequest(r, s.networkOfNew); err != nil {
		return req, err
	}
	for _, f := range req.Spec.Net.All() {
		if f.MAC != "" || slices.ContainsFunc(f.Addresses, func(a string) bool { return !cluster.IsAuto(a) && a != cluster.AddressDHCP }) {
			return req, rpcerr.Invalid("ipadd", strings.Join(f.Addresses, " "), "several containers can't have the same address", "use --ipadd auto, or give each its own with 'set' once they are created")
		}
	}
	if err := cluster.ValidateName(cluster.Batch{Name: r.Name}.Member(int(r.Count))); err != nil {
		return req, rpcerr.ToStatus(err)
	}
	return req, mayCreate(ctx, r.Name, req.Spec)
}
