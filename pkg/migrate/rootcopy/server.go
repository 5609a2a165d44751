package rootcopy

import (
	"context"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Server takes the trees of one sender, by the Node service's Transfer and nothing else of that service. It admits whoever can connect: the server that it
// is registered with has to know its peers.
type Server struct {
	vzpb.UnimplementedNodeServer
	Root    string
	Limits  rootsync.Limits
	Basis   func(context.Context) *basis.Library // see NewTaker
	Volumes []Place                              // further trees

	once  sync.Once
	taker *Taker
	first sync.Mutex // held by the first stream
}

// Transfer implements the Node service.
func (s *Server) Transfer(stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply]) error {
	f, err := stream.Recv()
	if err != nil {
		return err
	}
	open := f.GetOpen()
	if open == nil {
		return status.Error(codes.InvalidArgument, "the first frame must be Open")
	}
	s.once.Do(func() {
		s.taker = NewTaker(s.Root, s.Limits, s.Basis)
		s.taker.Volumes = s.Volumes
	})
	if open.Lane > 0 {
		return s.taker.Lane(stream, open)
	}
	s.first.Lock()
	defer s.first.Unlock()
	return Refuse(stream, s.taker.Serve(stream.Context(), stream, open))
}

// Close releases the tree. The gRPC server must have stopped.
func (s *Server) Close() error {
	if s.taker == nil {
		return nil
	}
	return s.taker.Close()
}
