package rootcopy

import (
	"context"
	"errors"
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
	defer s.taker.endLanes()
	_, replies, err := s.taker.Open(stream.Context(), open)
	if err == nil {
		for _, r := range replies {
			if err := stream.Send(r); err != nil {
				return err
			}
		}
		err = s.rounds(stream, s.taker.Trees())
	}
	if err == nil || stream.Context().Err() != nil {
		return nil
	}
	_ = stream.Send(&vzpb.TransferReply{Part: &vzpb.TransferReply_Failed{Failed: &vzpb.TransferFailed{Reason: err.Error(), Retryable: Verdict(err) == codes.Unavailable}}})
	return status.Error(Verdict(err), err.Error())
}

// Close releases the tree. The gRPC server must have stopped.
func (s *Server) Close() error {
	if s.taker == nil {
		return nil
	}
	return s.taker.Close()
}

// rounds takes rounds until the stream ends.
func (s *Server) rounds(stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply], tree Trees) error {
	ctx := stream.Context()
	number := uint32(0)
	for {
		f, err := stream.Recv()
		if err != nil {
			return nil
		}
		switch p := f.Part.(type) {
		case *vzpb.TransferFrame_Round:
			number = p.Round.Number
		case *vzpb.TransferFrame_Batch:
			if err := tree.Apply(ctx, p.Batch); err != nil {
				return err
			}
		case *vzpb.TransferFrame_RoundEnd:
			if err := tree.EndRound(ctx, p.RoundEnd); err != nil {
				return err
			}
			for _, durable := range []bool{false, true} {
				if durable {
					if err := tree.Sync(ctx); err != nil {
						return err
					}
				}
				done := &vzpb.TransferRoundDone{Number: number, Durable: durable}
				if err := stream.Send(&vzpb.TransferReply{Part: &vzpb.TransferReply_RoundDone{RoundDone: done}}); err != nil {
					return nil
				}
			}
		default:
			return errors.New("only a tree is taken here")
		}
	}
}
