package session

import (
	"fmt"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/internal/pieces"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// wire is an agent's stream, on which large messages go in pieces.
type wire struct {
	grpc.BidiStreamingServer[vzpb.Report, vzpb.Directive]
	in          pieces.Receiver
	out         pieces.Sender
	takesPieces atomic.Bool
}

func newWire(stream grpc.BidiStreamingServer[vzpb.Report, vzpb.Directive]) *wire {
	return &wire{BidiStreamingServer: stream, in: pieces.Receiver{Max: pieces.MaxReport}}
}

func (w *wire) Recv() (*vzpb.Report, error) {
	for {
		r, err := w.BidiStreamingServer.Recv()
		if err != nil {
			return nil, err
		}
		if r.Pieces != nil {
			if done, err := w.in.Add(r.Pieces, r); err != nil {
				return nil, status.Errorf(codes.InvalidArgument, "report: %v", err)
			} else if !done {
				continue
			}
		}
		w.takesPieces.Store(r.TakesPieces)
		return r, nil
	}
}

// check says why a directive cannot be sent.
func (w *wire) check(d *vzpb.Directive) error {
	limit := rpc.MaxSend
	if w.takesPieces.Load() {
		limit = pieces.MaxDirective
	}
	if proto.Size(d) > limit {
		return fmt.Errorf("the records of its containers have more than the %d MiB that its agent takes", limit>>20)
	}
	return nil
}

func (w *wire) Send(d *vzpb.Directive) error {
	if !w.takesPieces.Load() || proto.Size(d) <= pieces.Whole {
		return w.BidiStreamingServer.Send(d)
	}
	whole, err := proto.Marshal(d)
	for _, part := range w.out.Split(whole) {
		if err == nil {
			err = w.BidiStreamingServer.Send(&vzpb.Directive{Pieces: part})
		}
	}
	return err
}
