package api

import (
	"cmp"
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maxConsole is how much of a console log one call returns at the most, bytes.
const maxConsole = 1 << 20

// Exec implements the Cluster service: it relays the stream to the container's node.
func (s *Server) Exec(stream grpc.BidiStreamingServer[vzpb.ExecRequest, vzpb.ExecResponse]) error {
	first, err := stream.Recv()
	if err != nil {
		return rpcerr.ToStatus(err)
	}
	start := first.GetStart()
	if start == nil || len(start.Argv) == 0 {
		return rpcerr.Invalid("command", "", "none given", "name a program: exec CTID -- PROGRAM ARGS")
	}
	c, n, err := s.onNode(stream.Context(), start.Name)
	if err != nil {
		return err
	}
	if err := hostRoot(stream.Context(), record.Label(c), c.Spec.Privileged); err != nil {
		return err
	}
	if c.State != cluster.ContainerRunning {
		return cmp.Or(record.Steady(c), rpcerr.Refuse("container %s: it is %s; start it first", record.Label(c), c.State))
	}
	conn, err := s.peers.Conns.Ready(stream.Context(), peers.NodeAt(n))
	if err != nil {
		return unreachable(n, err)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	out, err := vzpb.NewNodeClient(conn).Exec(ctx)
	if err != nil {
		return unreachable(n, err)
	}
	start.Name = c.CTID
	if err := out.Send(first); err == nil {
		go pump(out, stream, &vzpb.ExecRequest{}, cancel, func(proto.Message) {})
	}
	return drain(out.Recv, func(err error) error { return unreachable(n, err) }, stream.Send)
}

// ConsoleLog implements the Cluster service.
func (s *Server) ConsoleLog(ctx context.Context, r *vzpb.ConsoleLogRequest) (*vzpb.ConsoleLogResponse, error) {
	c, n, err := s.onNode(ctx, r.Name)
	if err != nil {
		return nil, err
	}
	conn, err := s.peers.Conns.Ready(ctx, peers.NodeAt(n))
	if err != nil {
		return nil, unreachable(n, err)
	}
	limit := min(cmp.Or(r.MaxBytes, maxConsole), maxConsole)
	out, err := vzpb.NewNodeClient(conn).ConsoleLog(ctx, &vzpb.ConsoleLogRequest{Name: c.CTID, MaxBytes: limit, After: r.After})
	if err != nil {
		return nil, unreachable(n, err)
	}
	return out, nil
}

// onNode finds a container and the node that it is on.
func (s *Server) onNode(ctx context.Context, name string) (cluster.Container, cluster.Node, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return cluster.Container{}, cluster.Node{}, err
	}
	c, ok := st.FindContainer(name)
	if !ok {
		return c, cluster.Node{}, rpcerr.UnknownContainer(name)
	}
	n, ok := st.Nodes().Get(c.Node)
	if !ok || n.Info.Address == "" {
		return c, n, rpcerr.UnknownNode(c.Node)
	}
	return c, n, nil
}
