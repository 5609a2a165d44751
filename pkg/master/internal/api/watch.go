package api

import (
	"bufio"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// SlowReader is how long a watch waits for its reader to take one record.
	SlowReader = 30 * time.Second
	// maxWatches is how many watches one master serves.
	maxWatches = 2000
	// downloadChunk is how many bytes of a download go into one message.
	downloadChunk = 256 << 10
)

// within sends one record, and gives the reader up if it does not take it in time. A stream that was given up must be ended: only that
// ends the sending.
func within(stream grpc.ServerStream, msg any) error {
	ctx := stream.Context()
	done := make(chan error, 1)
	go func() { done <- stream.SendMsg(msg) }()
	timer := time.NewTimer(SlowReader)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return status.Errorf(codes.ResourceExhausted, "the watch was cut off: nothing was read for %v; watch again, it begins with the present record", SlowReader)
	case <-ctx.Done():
		return rpcerr.ToStatus(ctx.Err())
	}
}

// drain gives take each message of a stream, until its end or an error. broken words an error of the stream itself.
func drain[M any](recv func() (M, error), broken func(error) error, take func(M) error) error {
	for {
		m, err := recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return broken(err)
		}
		if err := take(m); err != nil {
			return err
		}
	}
}

// download sends what is written to it in chunks.
type download func(chunk []byte) error

func newDownload[M any](stream grpc.ServerStreamingServer[M], message func([]byte) *M) *bufio.Writer {
	return bufio.NewWriterSize(download(func(chunk []byte) error { return within(stream, message(chunk)) }), downloadChunk)
}

func (send download) Write(b []byte) (n int, err error) {
	for chunk := range slices.Chunk(b, downloadChunk) {
		if err := send(slices.Clone(chunk)); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}

// watch calls look on a fresh state, and again after each change (and each period, if not 0) until it is done, ctx ends, or the
// leadership does. There is no queue: a slow reader gets the newest state, not the ones between.
func (s *Server) watch(ctx context.Context, period time.Duration, look func(st *store.State, seen session.Snapshot, sent *string) (bool, error)) error {
	who, _ := auth.CallerOf(ctx)
	release, err := s.watches.Take(who.Name, who.Role)
	if err != nil {
		return err
	}
	defer release()
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return err
	}
	sent := ""
	for {
		seen, changed := t.Registry.Snapshot()
		if newer := s.store.View(); newer.Rev() > st.Rev() {
			st = newer
		}
		if done, err := look(st, seen, &sent); done || err != nil {
			return err
		}
		var tick <-chan time.Time
		if period > 0 {
			tick = time.After(period)
		}
		select {
		case <-changed:
		case <-tick:
		case <-ctx.Done():
			return rpcerr.ToStatus(ctx.Err())
		case <-t.Context.Done():
			return rpcerr.NoLeader("the leadership moved; watch again")
		}
	}
}
