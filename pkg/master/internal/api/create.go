package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// decodeStrictly refuses unknown members: a parameter of a newer client must not be dropped silently.
func decodeStrictly(b []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	return cmp.Or(json.Unmarshal(b, new(json.RawMessage)), dec.Decode(v))
}

// decodeSpec reads a spec that a client sent.
func decodeSpec(b []byte) (cluster.Spec, error) {
	var spec cluster.Spec
	if len(b) > 64<<10 {
		return spec, rpcerr.Invalid("spec", fmt.Sprint(len(b), " bytes"), "a container's parameters may have 64 KiB as JSON", "shorten --user-data or the arguments of init")
	}
	if err := decodeStrictly(b, &spec); err != nil {
		return spec, rpcerr.Invalid("spec", "", "not a container's spec: "+err.Error(), "send cluster.Spec as JSON; a new parameter needs upgraded masters")
	}
	spec.Net = spec.Net.WithPrefixLengths()
	if spec.Net.MAC != "" {
		mac, err := net.ParseMAC(spec.Net.MAC)
		if err != nil {
			return spec, rpcerr.Invalid("mac", spec.Net.MAC, "not an Ethernet address", "leave it out: the cluster chooses one")
		}
		spec.Net.MAC = strings.ToLower(mac.String())
	}
	return spec, nil
}

// createRequest fills in the defaults, and checks what can be checked without a transaction.
func createRequest(r *vzpb.CreateContainerRequest, network networkDefault) (provision.Request, error) {
	spec, err := decodeSpec(r.SpecJson)
	if err != nil {
		return provision.Request{}, err
	}
	spec.Net = network(spec.Net)
	w := provision.Request{Name: r.Name, On: r.On, Spec: spec.WithDefaults()}
	check := cluster.ValidateName
	if cluster.AllDigits(r.Name) {
		check = cluster.ValidateCTID
	}
	if err := check(r.Name); err != nil {
		return w, rpcerr.ToStatus(err)
	}
	if w.Alias = r.Alias; w.Alias != "" {
		if !cluster.AllDigits(r.Name) {
			return w, rpcerr.Invalid("name", r.Alias, "the container is called "+r.Name+" already", "give a CTID and a name, or only a name")
		}
		if err := cluster.ValidateName(w.Alias); err != nil {
			return w, rpcerr.ToStatus(err)
		}
	}
	if err = w.Spec.Validate(); err == nil && !r.FromArchive {
		err = w.Spec.ValidateNew(cluster.Spec{})
	}
	return w, rpcerr.ToStatus(err)
}

func (s *Server) createCall(ctx context.Context, r *vzpb.CreateContainerRequest) (*provision.Call, error) {
	if r.FromArchive && !r.DryRun {
		return nil, rpcerr.Invalid("from_archive", "true", "this call brings no archive", "set dry_run, or call RestoreBackup")
	}
	network := s.networkOfNew
	if r.FromArchive {
		network = s.networkOfCopy
	}
	w, err := createRequest(r, network)
	if err != nil {
		return nil, err
	}
	if err := mayCreate(ctx, r.Name, w.Spec); err != nil {
		return nil, err
	}
	same := proto.CloneOf(r)
	same.Start = false // it has a key of its own, with which released clients send it
	w.AssumeTemplate = r.AssumeTemplate && r.DryRun
	c := &provision.Call{Method: "CreateContainer", Key: r.OpKey, Hash: requestHash(same), DryRun: r.DryRun, Starts: r.Start, Caller: callerOf(ctx)}
	if r.FromArchive {
		w.Task.Kind, w.FileBytes, c.Yielding = cluster.TaskImport, r.FileBytes, r.Yielding
	}
	c.Requests = []provision.Request{w}
	if err := cluster.ValidateOpKey(r.OpKey + ".start"); r.Start && err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	if r.Start && !r.DryRun {
		c.Then = startAs(r.OpKey+".start", c.Caller)
	}
	c.Voters, err = s.votersFor(ctx, w.Spec)
	return c, err
}

// startAs orders the start of a new container as a call of StartContainer with that key would, so such a call is a replay.
func startAs(key string, by record.Caller) func(*store.Tx, *cluster.Container) error {
	return func(tx *store.Tx, c *cluster.Container) error {
		if err := orderStart(tx, c); err != nil {
			return err
		}
		_, _, err := record.Once(tx, "StartContainer", key, requestHash(&vzpb.ContainerOpRequest{Name: c.CTID}), by, c.Created, func() (string, error) {
			tx.Containers().Put(*c)
			return c.CTID, nil
		})
		return err
	}
}

// CreateContainer implements the Cluster service.
func (s *Server) CreateContainer(ctx context.Context, r *vzpb.CreateContainerRequest) (*vzpb.ContainerResponse, error) {
	c, err := s.createCall(ctx, r)
	if err != nil {
		return nil, err
	}
	err = s.create(ctx, c)
	if r.DryRun && errors.Is(err, record.ErrDryRun) {
		out, err := s.plannedContainer(ctx, c.Made[0], r.Start, vzpb.CheckStartRequest_TRIAL)
		if err != nil {
			return nil, err
		}
		out.WhyJson, err = s.explain(ctx, c.Made[0], true)
		return warn(out, cluster.CodeSpareLost, c.Warnings...), err
	}
	if err != nil {
		return nil, err
	}
	if _, started := c.State.Operations().Get(r.OpKey + ".start"); r.Start && !started {
		made, _ := c.State.Operations().Get(r.OpKey)
		if now, ok := c.State.Containers().Get(c.Object); ok && !now.Created.After(made.Created) { // else another has its CTID
			return s.StartContainer(ctx, &vzpb.ContainerOpRequest{OpKey: r.OpKey + ".start", Name: c.Object})
		}
	}
	out, err := s.containerNow(c.State, c.Object)
	return warn(out, cluster.CodeSpareLost, c.Warnings...), err
}

// containerNow answers with a container's present record. One that is gone by now (a repeated destroy) is named only.
func (s *Server) containerNow(st *store.State, ctid string) (*vzpb.ContainerResponse, error) {
	c, ok := st.Containers().Get(ctid)
	if !ok {
		c = cluster.Container{CTID: ctid, State: cluster.ContainerDestroying, Want: cluster.WantStopped}
	}
	var seen session.Snapshot
	if t := s.term.Load(); t != nil {
		if seen = t.Registry.Of(c.Node); c.Spec.Replica != "" || c.Replica.Temporary || len(c.Kept) > 0 {
			seen, _ = t.Registry.Snapshot()
		}
	}
	return s.present(st, seen).container(c)
}

func (s *Server) create(ctx context.Context, c *provision.Call) error {
	t, err := s.leader()
	if err != nil {
		return err
	}
	if err := s.probeAddresses(ctx, c.Key, c.Requests[0].Spec.Net, len(c.Requests), c.Requests[0].On, c.Yielding...); err != nil {
		return err
	}
	if w := c.Requests[0]; w.Task.Kind == "" && !w.AssumeTemplate {
		if err := s.refuseMissingTemplate(ctx, c.Key, w.Spec.Template); err != nil {
			return err
		}
	}
	if w := c.Requests[0]; w.Task.Kind == "" {
		if err := s.refuseApplication(ctx, c.Key, w.Spec); err != nil {
			return err
		}
	}
	survey := s.surveyPaths(ctx, c.Requests[0].Spec, c.Requests[0].On)
	for i := range c.Requests {
		c.Requests[i].Survey = survey
	}
	asked := *c
	return s.awaitingRoom(ctx, func() error {
		*c = asked
		return s.place(ctx, t, c)
	})
}

// awaitingRoom repeats a placement that a full disk has failed. Room may have been made just now: a node measures its disk once a second,
// and tells that in its next report.
func (s *Server) awaitingRoom(ctx context.Context, place func() error) error {
	t, err := s.leader()
	if err != nil {
		return err
	}
	const measured, pause, longest = 1500 * time.Millisecond, 250 * time.Millisecond, 5 * time.Second
	for end := time.Now().Add(min(measured+s.cfg.Leases.Period, longest)); ; {
		full := t.Allocator.FullDisks()
		err := place()
		if diag.Of(err).Code != cluster.CodeNoRoom || t.Allocator.FullDisks() == full || time.Now().After(end) || wait.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

func (s *Server) place(ctx context.Context, t *Term, c *provision.Call) error {
	if dry := *c; len(c.Requests[0].Spec.Binds) > 0 {
		dry.DryRun, dry.Then = true, nil
		if errors.Is(t.Provision.Create(ctx, &dry), record.ErrDryRun) { // any other end comes again below
			if err := s.refuseBinds(ctx, dry.Made); err != nil {
				return err
			}
		}
	}
	return t.Provision.Create(ctx, c)
}
