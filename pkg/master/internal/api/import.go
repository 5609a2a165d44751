package api

import (
	"cmp"
	"context"
	"io"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// RestoreBackup implements the Cluster service.
func (s *Server) RestoreBackup(stream grpc.ClientStreamingServer[vzpb.RestoreBackupRequest, vzpb.ContainerResponse]) error {
	ctx := stream.Context()
	first, err := stream.Recv()
	if err != nil {
		return rpcerr.ToStatus(err)
	}
	h := first.GetHeader()
	if h == nil {
		return rpcerr.Invalid("backup", "", "the first message is not the header", "send the name and the spec first")
	}
	call, err := s.importCall(ctx, "RestoreBackup", h.OpKey, h, []string{h.Name}, h.On, h.SpecJson)
	if err != nil {
		return err
	}
	call.Yielding, call.Requests[0].FileBytes = h.Yielding, h.FileBytes
	if call.Requests[0].CTID = h.Ctid; h.Ctid != "" {
		if err := cmp.Or(cluster.ValidateCTID(h.Ctid), cluster.ValidateName(h.Name)); err != nil {
			return rpcerr.ToStatus(err)
		}
	}
	if err := restoreFileBelongings(ctx, s.store.View(), &call.Requests[0], h); err != nil {
		return err
	}
	made, err := s.importArchive(ctx, call, func(write func([]byte) error) error {
		return drain(stream.Recv, rpcerr.ToStatus, func(part *vzpb.RestoreBackupRequest) error { return write(part.GetData()) })
	})
	if err != nil {
		return err
	}
	out, err := s.containerNow(s.store.View(), made[0].CTID)
	if err != nil {
		return err
	}
	return stream.SendAndClose(out)
}

// importCall checks a request for containers whose files come from an archive.
func (s *Server) importCall(ctx context.Context, method, key string, req proto.Message, names []string, on string, spec []byte) (call *provision.Call, err error) {
	call = &provision.Call{Method: method, Key: key, Hash: requestHash(req), Caller: callerOf(ctx)}
	for _, name := range names {
		w, err := createRequest(&vzpb.CreateContainerRequest{Name: name, On: on, SpecJson: spec, FromArchive: true}, s.networkOfCopy)
		if err != nil {
			return nil, err
		}
		w.Task.Kind = cluster.TaskImport
		call.Requests = append(call.Requests, w)
	}
	if err := mayCreate(ctx, strings.Join(names, ", "), call.Requests[0].Spec); err != nil {
		return nil, err
	}
	call.Voters, err = s.votersFor(ctx, call.Requests[0].Spec)
	return call, err
}

// importArchive stores the call's containers and sends each of their nodes what produce writes. It returns those that were made.
func (s *Server) importArchive(ctx context.Context, call *provision.Call, produce func(write func([]byte) error) error) (made []cluster.Container, err error) {
	if err := s.create(ctx, call); err != nil {
		return nil, err
	}
	if call.Replayed {
		return nil, errStreamReplayed
	}
	err = s.writeBackups(ctx, call.Made, produce)
	succeeded := make([]bool, len(call.Made))
	var wg sync.WaitGroup
	for i, c := range call.Made {
		wg.Go(func() { call.Made[i], succeeded[i] = s.endTask(c, err != nil) })
	}
	wg.Wait()
	for i, c := range call.Made {
		if succeeded[i] {
			made = append(made, c)
		} else if err == nil {
			err = status.Errorf(codes.Unknown, "container %s: its node has stored it, but the masters have not recorded that; 'show %s' tells the outcome", record.Label(c), c.CTID)
		}
	}
	if len(made) == len(call.Made) {
		return made, nil // only an answer was lost
	}
	return made, rpcerr.ToStatus(err)
}

func (s *Server) writeBackups(ctx context.Context, all []cluster.Container, produce func(write func([]byte) error) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var outs []grpc.ClientStreamingClient[vzpb.WriteBackupRequest, vzpb.Written]
	finish := func(i int) error {
		if _, err := outs[i].CloseAndRecv(); err != nil {
			return taskFailed(all[i], err)
		}
		return nil
	}
	send := func(i int, m *vzpb.WriteBackupRequest) error {
		if outs[i].Send(m) != nil { // the node has ended the call, and its answer says why
			return cmp.Or(finish(i), taskFailed(all[i], io.ErrClosedPipe))
		}
		return nil
	}
	for i, c := range all {
		agent, err := s.agentOf(ctx, c)
		if err != nil {
			return err
		}
		out, err := agent.WriteBackup(ctx)
		if err != nil {
			return taskFailed(c, err)
		}
		outs = append(outs, out)
		if err := send(i, &vzpb.WriteBackupRequest{Part: &vzpb.WriteBackupRequest_Task{Task: &vzpb.NodeTask{Ctid: c.CTID, Task: c.Task.ID}}}); err != nil {
			return err
		}
	}
	err := produce(func(data []byte) (err error) {
		for i := 0; i < len(outs) && len(data) > 0 && err == nil; i++ {
			err = send(i, &vzpb.WriteBackupRequest{Part: &vzpb.WriteBackupRequest_Data{Data: data}})
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, out := range outs {
		_ = out.CloseSend() // so that all finish side by side; it never fails
	}
	for i := range outs {
		err = cmp.Or(err, finish(i))
	}
	return err
}
