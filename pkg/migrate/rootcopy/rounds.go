package rootcopy

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

type serverStream = grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply]

// Serve takes a first stream that brings nothing but rounds, until it or ctx ends, which is no error. Pass an error to [Refuse].
func (t *Taker) Serve(ctx context.Context, stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply], open *vzpb.TransferOpen) error {
	defer t.endLanes()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Send cannot be interrupted from here, and waits for a peer that does not read: it ends when the handler returns.
	send := func(r *vzpb.TransferReply) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		sent := make(chan error, 1)
		go func() { sent <- stream.Send(r) }()
		select {
		case err := <-sent:
			if err != nil {
				cancel()
			}
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	_, replies, err := t.OpenListing(ctx, open, send)
	for _, r := range replies {
		err = send(r)
	}
	if err == nil {
		err = t.rounds(ctx, frames(ctx, stream), send)
	}
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// Refuse tells the sender why its stream ends, and returns the handler's error. It does nothing for nil.
func Refuse(stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply], err error) error {
	if err == nil {
		return nil
	}
	failed := &vzpb.TransferFailed{Reason: err.Error(), Retryable: Verdict(err) == codes.Unavailable}
	_ = stream.Send(&vzpb.TransferReply{Part: &vzpb.TransferReply_Failed{Failed: failed}})
	return status.Error(Verdict(err), err.Error())
}

// frames is closed when the stream ends. Recv cannot be interrupted from here: it ends when the handler returns.
func frames(ctx context.Context, stream serverStream) <-chan *vzpb.TransferFrame {
	out := make(chan *vzpb.TransferFrame)
	go func() {
		for {
			f, err := stream.Recv()
			if err != nil {
				close(out)
				return
			}
			select {
			case out <- f:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

func (t *Taker) rounds(ctx context.Context, frames <-chan *vzpb.TransferFrame, send func(*vzpb.TransferReply) error) (err error) {
	trees, number := t.Trees(), uint32(0)
	done := func(durable bool) error {
		return send(&vzpb.TransferReply{Part: &vzpb.TransferReply_RoundDone{RoundDone: &vzpb.TransferRoundDone{Number: number, Durable: durable}}})
	}
	for err == nil {
		var f *vzpb.TransferFrame
		select {
		case f = <-frames:
		case <-ctx.Done():
		}
		if f == nil {
			return nil
		}
		switch p := f.Part.(type) {
		case *vzpb.TransferFrame_Round:
			number = p.Round.Number
		case *vzpb.TransferFrame_Batch:
			err = failpoint.Do(ctx, failpoint.ReplicaApply, func() error { return trees.Apply(ctx, p.Batch) })
		case *vzpb.TransferFrame_RoundEnd:
			err = t.endRound(ctx, trees, p.RoundEnd, done)
		default:
			err = fmt.Errorf("only a tree is taken here, and no %T", p)
		}
	}
	return err
}

func (t *Taker) endRound(ctx context.Context, trees Trees, end *vzpb.TransferRoundEnd, done func(durable bool) error) error {
	err := trees.EndRound(ctx, end)
	if err == nil {
		err = done(false)
	}
	if err == nil {
		err = failpoint.Do(ctx, failpoint.ReplicaSync, func() error { return trees.Sync(ctx) })
	}
	if err == nil && end.Consistent {
		err = t.Commit(ctx)
	}
	if err != nil {
		return err
	}
	t.Answering()
	return done(true)
}
