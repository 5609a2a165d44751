package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Clone implements the Cluster service: one backup of the container, imported by every clone at once.
func (s *Server) Clone(r *vzpb.CloneRequest, stream grpc.ServerStreamingServer[vzpb.TaskStatus]) error {
	ctx := stream.Context()
	if len(r.Clones) == 0 || len(r.Clones) > cluster.MaxClones {
		return rpcerr.Invalid("count", fmt.Sprint(len(r.Clones)), fmt.Sprintf("not 1 to %d", cluster.MaxClones), "create more with another command")
	}
	call, err := s.importCall(ctx, "Clone", r.OpKey, r, r.Clones, r.On, r.SpecJson)
	if err != nil {
		return err
	}
	if err := s.checkCloneSource(ctx, r.Name, call.Requests[0].Spec); err != nil {
		return err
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
