package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Clone implements the Cluster service: one backup of the container, imported by every clone at once.
func (s *Server) Clone(r *vzpb.CloneRequest, stream grpc.ServerStreamingServer[vzpb.TaskStatus]) error {
	ctx := stream.Context()
	if len(r.Clones) == 0 || len(r.Clones) > cluster.MaxClones {
		return rpcerr.Invalid("count", fmt.Sprint(len(r.Clones)), fmt.Sprintf("not 1 to %d", cluster.MaxClones), "create more with another command")
	}
	st, _, err := s.fresh(ctx)
	if err != nil {
		return err
	}
	original, ok := st.FindContainer(r.Name)
	if !ok {
		return rpcerr.UnknownContainer(r.Name)
	}
	spec, err := cloneSpec(st, original.Spec, r)
	if err != nil {
		return err
	}
	call, err := s.importCall(ctx, "Clone", r.OpKey, r, r.Clones, r.On, spec)
	if err != nil {
		return err
	}
	if call.Requests[0].Spec.Privileged && !original.Spec.Privileged {
		return rpcerr.Refuse("container %s is unprivileged, so operators can change its files; its clones cannot be privileged", record.Label(original))
	}
	if err := cmp.Or(call.Requests[0].Spec.ValidateNew(original.Spec), refuseLosses(ctx, original.Spec, call.Requests[0].Spec)); err != nil {
		return rpcerr.ToStatus(err)
	}
	for i := range call.Requests {
		call.Requests[i].Task.NewIdentity = true
	}
	dry := *call // the container is not touched unless all clones fit
	dry.DryRun = true
	if err := s.create(ctx, &dry); !errors.Is(err, record.ErrDryRun) {
		return cmp.Or(err, errStreamReplayed)
	}
	source, err := s.openBackup(ctx, "Backup", &vzpb.TaskRequest{OpKey: requestHash(&vzpb.TaskRequest{Name: r.OpKey}), Name: r.Name}, dry.Made)
	if err != nil {
		return err
	}
	read := func(ctx context.Context, write func([]byte) error) error {
		return s.readBackup(ctx, source, func(part *vzpb.TaskStatus) error {
			if part.Progress != nil {
				if err := stream.Send(&vzpb.TaskStatus{Progress: part.Progress}); err != nil {
					return err
				}
			}
			return write(part.Data)
		})
	}
	var made []cluster.Container
	if source.Task.Local {
		made, err = s.cloneOnNode(ctx, call, source, read)
	} else {
		made, err = s.importArchive(ctx, call, func(write func([]byte) error) error { return read(ctx, write) })
	}
	s.endTask(source, err != nil)
	if len(made) > 0 {
		out, rerr := taskResult(made...)
		if rerr == nil {
			rerr = stream.Send(out)
		}
		err = cmp.Or(err, rerr)
	}
	return err
}

// cloneSpec returns the clones' parameters as JSON: the original's, with the members that the request names in their place.
func cloneSpec(st *store.State, spec cluster.Spec, r *vzpb.CloneRequest) ([]byte, error) {
	original := spec.Net
	var asked cluster.Spec
	var named, merged map[string]any
	if len(r.SpecJson) > 0 {
		var err error
		if asked, err = decodeSpec(r.SpecJson); err != nil || !r.Inherit {
			return r.SpecJson, err
		}
		named = members(r.SpecJson)
	}
	if net, _ := named["net"].(map[string]any); net["network"] != nil && asked.Net.Name != spec.Net.Name {
		spec.Net.Name, spec.Net.Bridge = asked.Net.Name, ""
	}
	if named["template"] != nil { // all requests did when they had the whole spec: those get no access to the host unasked
		spec.Privileged, spec.Nesting, spec.Binds, spec.Devices = false, false, nil, nil
	}
	limits, _ := named["resources"].(map[string]any)
	for _, p := range cluster.Params() {
		if p.LiftedBy != "" && limits[strings.TrimPrefix(p.Field, "resources.")] != nil {
			spec, _ = spec.Take(cluster.Spec{}, []string{p.LiftedBy}) // it fails for an unknown field
		}
	}
	if named["storage"] != nil && asked.Storage != spec.Storage {
		spec = spec.CopiedTo(asked.Storage)
	}
	subnets := func(network string) []cluster.Subnet {
		def, _ := st.Networks().Get(network)
		return def.Subnets
	}
	inherited, err := record.Encode(spec.ForClone(subnets))
	if err != nil {
		return nil, err
	}
	merged = members(inherited)
	overlay(merged, named)
	whole, err := record.Encode(merged)
	if err == nil {
		spec, err = decodeSpec(whole)
	}
	if err != nil {
		return nil, err
	}
	var given []string
	net, _ := named["net"].(map[string]any)
	for name := range net {
		given = append(given, "net."+name)
	}
	spec.Net, _ = spec.Net.WithoutLostRouters(original, given, subnets)
	return record.Encode(spec)
}

// members reads a JSON object that is known to be valid, without rounding its numbers.
func members(object []byte) (all map[string]any) {
	dec := json.NewDecoder(bytes.NewReader(object))
	dec.UseNumber()
	_ = dec.Decode(&all)
	return all
}

// overlay replaces members of base. Groups of parameters are merged, but no parameter is.
func overlay(base, over map[string]any) {
	for name, value := range over {
		below, _ := base[name].(map[string]any)
		if group, ok := value.(map[string]any); ok && below != nil {
			maps.Copy(below, group)
		} else {
			base[name] = value
		}
	}
}

// cloneTask is the original's task. It needs no archive if all clones stay on its node, and their files keep their kind of owners.
func cloneTask(original cluster.Container, clones []cluster.Container) cluster.Task {
	unlike := func(c cluster.Container) bool {
		return c.Node != original.Node || c.Spec.Privileged != original.Spec.Privileged
	}
	return cluster.Task{Kind: cluster.TaskBackup, AllVolumes: true, Local: !slices.ContainsFunc(clones, unlike)}
}

// cloneOnNode makes clones that copy the original's files on its node. The original's stream has data when those are ready, and its task keeps
// them until the stream is ended here. The clones' streams have none, and their end tells them to begin.
func (s *Server) cloneOnNode(ctx context.Context, call *provision.Call, source cluster.Container, read func(context.Context, func([]byte) error) error) ([]cluster.Container, error) {
	for i := range call.Requests {
		r := &call.Requests[i]
		r.On, r.Task.Local, r.Task.From = source.Node, true, source.CTID
	}
	keeping, release := context.WithCancel(ctx)
	ready, ended := make(chan struct{}, 1), make(chan struct{})
	var failure error
	go func() {
		defer close(ended)
		failure = read(keeping, func(data []byte) error {
			if len(data) > 0 && len(ready) == 0 {
				ready <- struct{}{}
			}
			return nil
		})
	}()
	defer func() {
		release()
		<-ended
	}()
	return s.importArchive(ctx, call, func(func([]byte) error) error {
		select {
		case <-ready:
			return nil
		case <-ended:
			return cmp.Or(failure, taskFailed(source, io.ErrUnexpectedEOF))
		}
	})
}
