package api

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// An archive passes through the leader, between a client and a node or between nodes. Its task ends with the stream.

// taskEndPatience is how long a call waits for the record of a task whose stream has ended.
const taskEndPatience = 30 * time.Second

// Backup implements the Cluster service.
func (s *Server) Backup(r *vzpb.TaskRequest, stream grpc.ServerStreamingServer[vzpb.TaskStatus]) error {
	ctx := stream.Context()
	c, err := s.openBackup(ctx, "Backup", r, nil)
	if err != nil {
		return err
	}
	err = s.readBackup(ctx, c, stream.Send)
	if c, _ = s.endTask(c, err != nil); err != nil {
		return err
	}
	out, err := taskResult(c)
	if err != nil {
		return err
	}
	return stream.Send(out)
}

// openBackup opens a backup task whose archive the caller reads, or gives to clones that are placed like these.
func (s *Server) openBackup(ctx context.Context, method string, r *vzpb.TaskRequest, clones []cluster.Container) (c cluster.Container, err error) {
	_, _, replayed, err := s.mutate(ctx, method, r, func(tx *store.Tx, now time.Time) (string, error) {
		var ok bool
		if c, ok = tx.FindContainer(r.Name); !ok {
			return "", rpcerr.UnknownContainer(r.Name)
		}
		if err := hostRoot(ctx, record.Label(c), c.Spec.Privileged); err != nil {
			return "", err
		}
		task := cluster.Task{Kind: cluster.TaskBackup}
		if len(clones) > 0 && tx.State().FormatInForce() >= cluster.Format5 {
			task = cloneTask(c, clones)
		}
		if err := record.OpenTask(tx, &c, task, now); err != nil {
			return "", err
		}
		c.Changed = now
		tx.Containers().Put(c)
		return c.CTID, nil
	})
	if err == nil && replayed {
		err = errStreamReplayed
	}
	return c, err
}

var errStreamReplayed = status.Error(codes.AlreadyExists, "this operation key was used, and a stream cannot be repeated; use a fresh key")

// agentOf connects to a container's node.
func (s *Server) agentOf(ctx context.Context, c cluster.Container) (vzpb.NodeClient, error) {
	n, _ := s.store.View().Nodes().Get(c.Node)
	for again := true; ; again = false {
		conn, err := s.peers.Conns.Ready(ctx, peers.NodeAt(n))
		if err != nil {
			return nil, taskFailed(c, err)
		}
		// A connection from before the host's last boot fails at its first use, and a stream cannot be repeated.
		agent := vzpb.NewNodeClient(conn)
		if _, err := agent.ConsoleLog(ctx, &vzpb.ConsoleLogRequest{Name: c.CTID, MaxBytes: 1}); !again || status.Code(err) != codes.Unavailable {
			return agent, nil
		}
	}
}

// taskFailed words the error of a call to c's node.
func taskFailed(c cluster.Container, err error) error {
	st := status.Convert(err)
	if st.Code() != codes.Aborted {
		return status.Errorf(codes.Aborted, "container %s: the connection to its node %s was lost (%s); try again", record.Label(c), c.Node, st.Message())
	}
	return diag.With(diag.Of(err), status.Errorf(codes.Aborted, "container %s on %s: %s", record.Label(c), c.Node, st.Message()))
}

// readBackup passes on the messages of c's backup task. It returns nil if the archive is complete.
func (s *Server) readBackup(ctx context.Context, c cluster.Container, each func(*vzpb.TaskStatus) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	agent, err := s.agentOf(ctx, c)
	if err != nil {
		return err
	}
	in, err := agent.ReadBackup(ctx, &vzpb.NodeTask{Ctid: c.CTID, Task: c.Task.ID})
	if err != nil {
		return taskFailed(c, err)
	}
	return drain(in.Recv, func(err error) error { return taskFailed(c, err) }, each)
}

// endTask waits until the record shows the end of a task whose stream has ended, so that the caller's next command finds the container
// unlocked, or gone if it could not be made. It returns the last record, and whether the task is known to have succeeded.
func (s *Server) endTask(c cluster.Container, failed bool) (_ cluster.Container, succeeded bool) {
	ctx, cancel := context.WithTimeout(s.leading(), taskEndPatience)
	defer cancel()
	id := c.Task.ID
	if failed { // its node may still be waiting for the stream
		_, err := s.store.Update(ctx, func(tx *store.Tx) error {
			if now, _ := tx.Containers().Get(c.CTID); now.Task.ID == id && now.Task.Open {
				now.Task.Cancel = true
				tx.Containers().Put(now)
			}
			return nil
		})
		if err != nil {
			slog.Warn("a task without its stream ends only at its timeout", "ctid", c.CTID, "err", err)
		}
	}
	_ = s.watch(ctx, 0, func(st *store.State, _ session.Snapshot, _ *string) (bool, error) { // without an answer the stream's result counts
		now, ok := st.Containers().Get(c.CTID)
		if !ok || now.Task.ID != id {
			return true, nil
		}
		c, succeeded = now, !now.Task.Open && now.Task.Error == ""
		n, _ := st.Nodes().Get(c.Node)
		gone := n.State == cluster.NodeOffline || failed && n.State != cluster.NodeOnline // a silent node may yet report a success
		return !c.Task.Open && c.State != cluster.ContainerDestroying || gone, nil
	})
	return c, succeeded
}
