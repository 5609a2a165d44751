package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// decodeSpec reads a spec that a client sent.
func decodeSpec(b []byte) (cluster.Spec, error) {
	var spec cluster.Spec
	if len(b) > 64<<10 {
		return spec, rpcerr.Invalid("spec", "", "larger than 64 KiB", "send less")
	}
	if err := json.Unmarshal(b, &spec); err != nil {
		return spec, rpcerr.Invalid("spec", "", "not a container's spec: "+err.Error(), "send cluster.Spec as JSON")
	}
	if spec.Net.MAC != "" {
		mac, err := net.ParseMAC(spec.Net.MAC)
		if err != nil {
			return spec, rpcerr.Invalid("mac", spec.Net.MAC, "not an Ethernet address", "leave it out: the cluster chooses one")
		}
		spec.Net.MAC = strings.ToLower(mac.String())
	}
	return spec, nil
}

// createRequest checks what can be checked without knowing the cluster.
func createRequest(r *vzpb.CreateContainerRequest) (provision.Request, error) {
	spec, err := decodeSpec(r.SpecJson)
	if err != nil {
		return provision.Request{}, err
	}
	w := provision.Request{Name: r.Name, On: r.On, Spec: spec.WithDefaults()}
	check := cluster.ValidateName
	if cluster.AllDigits(r.Name) {
		check = cluster.ValidateCTID
	}
	if err := check(r.Name); err != nil {
		return w, rpcerr.ToStatus(err)
	}
	return w, rpcerr.ToStatus(w.Spec.Validate())
}

// CreateContainer implements the Cluster service.
func (s *Server) CreateContainer(ctx context.Context, r *vzpb.CreateContainerRequest) (*vzpb.ContainerResponse, error) {
	w, err := createRequest(r)
	if err != nil {
		return nil, err
	}
	if err := hostRoot(ctx, r.Name, w.Spec.Privileged); err != nil {
		return nil, err
	}
	c := &provision.Call{Method: "CreateContainer", Key: r.OpKey, Hash: requestHash(r), Requests: []provision.Request{w}, DryRun: r.DryRun, Audit: auth.MarkOf(ctx)}
	if c.Voters, err = s.votersFor(ctx, w.Spec); err != nil {
		return nil, err
	}
	err = s.create(ctx, c)
	if r.DryRun && errors.Is(err, record.ErrDryRun) {
		out, err := containerResponse(c.Made[0], session.Snapshot{})
		if err != nil {
			return nil, err
		}
		out.WhyJson, err = s.explain(ctx, c.Made[0], true)
		return out, err
	}
	if err != nil {
		return nil, err
	}
	return s.containerNow(c.State, c.Object)
}

// maxCount is how many containers one call makes: all of them are stored in one transaction.
const maxCount = 100

// CreateContainers implements the Cluster service.
func (s *Server) CreateContainers(ctx context.Context, r *vzpb.CreateContainerRequest) (*vzpb.ListContainersResponse, error) {
	if r.Count < 1 || r.Count > maxCount {
		return nil, rpcerr.Invalid("count", strconv.Itoa(int(r.Count)), fmt.Sprintf("out of range: 1 to %d in one call", maxCount), "make more with another call")
	}
	if cluster.AllDigits(r.Name) {
		return nil, rpcerr.Invalid("name", r.Name, "a number can't be given to several containers", "give a name: they are called NAME-1, NAME-2 and so on")
	}
	w, err := createRequest(r)
	if err != nil {
		return nil, err
	}
	if len(w.Spec.Net.Addresses) > 0 || w.Spec.Net.MAC != "" {
		return nil, rpcerr.Invalid("ipadd", "", "several containers can't have the same address", "give each its own with 'set' once they are made")
	}
	if err := hostRoot(ctx, r.Name, w.Spec.Privileged); err != nil {
		return nil, err
	}
	c := &provision.Call{Method: "CreateContainers", Key: r.OpKey, Hash: requestHash(r), DryRun: r.DryRun, Audit: auth.MarkOf(ctx)}
	if c.Voters, err = s.votersFor(ctx, w.Spec); err != nil {
		return nil, err
	}
	for i := range r.Count {
		one := w
		one.Name = fmt.Sprintf("%s-%d", r.Name, i+1)
		if err := cluster.ValidateName(one.Name); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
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
	out := &vzpb.ListContainersResponse{}
	for _, ct := range c.Made {
		one, err := containerResponse(ct, session.Snapshot{})
		if err != nil {
			return nil, err
		}
		out.Containers = append(out.Containers, one)
	}
	return out, nil
}

// containerNow answers with a container's present record. One that is gone by now (a repeated destroy) is named only.
func (s *Server) containerNow(st *store.State, ctid string) (*vzpb.ContainerResponse, error) {
	c, ok := st.Containers().Get(ctid)
	if !ok {
		c = cluster.Container{CTID: ctid, State: cluster.ContainerDestroying, Want: cluster.WantStopped}
	}
	var seen session.Snapshot
	if t := s.term.Load(); t != nil {
		seen = t.Registry.Of(c.Node)
	}
	return containerResponse(c, seen)
}

func (s *Server) create(ctx context.Context, c *provision.Call) error {
	t, err := s.leader()
	if err != nil {
		return err
	}
	return t.Provision.Create(ctx, c)
}
