package api

import (
	"bufio"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler/textfmt"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// dumpChunk is how much of a dump goes into one message, bytes.
const dumpChunk = 256 << 10

// Dump implements the Cluster service.
func (s *Server) Dump(r *vzpb.DumpRequest, stream grpc.ServerStreamingServer[vzpb.DumpResponse]) error {
	t := s.term.Load()
	if t == nil {
		return rpcerr.NoLeader("it was lost just now")
	}
	st, _, err := s.fresh(stream.Context())
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(dumpWriter{stream}, dumpChunk)
	if err := textfmt.WriteRevision(w, t.Allocator.Snapshot(st, t.Meter.Snapshot(), placement.P95), int(r.Revision)); err != nil {
		return rpcerr.ToStatus(err)
	}
	return rpcerr.ToStatus(w.Flush())
}

type dumpWriter struct {
	stream grpc.ServerStreamingServer[vzpb.DumpResponse]
}

func (d dumpWriter) Write(b []byte) (int, error) {
	err := within(d.stream.Context(), func() error { return d.stream.Send(&vzpb.DumpResponse{Data: append([]byte(nil), b...)}) })
	if err != nil {
		return 0, err
	}
	return len(b), nil
}
