package rpc

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// node is a handler that misbehaves as told.
type node struct {
	vzpb.UnimplementedNodeServer
	deadline chan bool
}

func (n *node) ConsoleLog(ctx context.Context, r *vzpb.ConsoleLogRequest) (*vzpb.ConsoleLogResponse, error) {
	if r.Name == "panic" {
		panic("boom")
	}
	if n.deadline != nil {
		_, ok := ctx.Deadline()
		n.deadline <- ok
	}
	return &vzpb.ConsoleLogResponse{Data: bytes.Repeat([]byte{1}, int(r.MaxBytes))}, nil
}

func (n *node) Exec(grpc.BidiStreamingServer[vzpb.ExecRequest, vzpb.ExecResponse]) error {
	panic("boom")
}

func serve(t *testing.T, n *node) vzpb.NodeClient {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := NewServer(identitytest.Server())
	vzpb.RegisterNodeServer(srv, n)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- Serve(ctx, srv, lis) }()
	conn, err := Dial(lis.Addr().String(), identitytest.Client())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Serve after an orderly end: %v", err)
		}
	})
	return vzpb.NewNodeClient(conn)
}

func TestPanicIsInternalAndServerLives(t *testing.T) {
	c := serve(t, &node{})
	ctx := context.Background()
	if _, err := c.ConsoleLog(ctx, &vzpb.ConsoleLogRequest{Name: "panic"}); status.Code(err) != codes.Internal {
		t.Fatalf("unary: got %v, want INTERNAL", err)
	}
	s, err := c.Exec(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Recv(); status.Code(err) != codes.Internal {
		t.Fatalf("stream: got %v, want INTERNAL", err)
	}
	if _, err := c.ConsoleLog(ctx, &vzpb.ConsoleLogRequest{}); err != nil {
		t.Fatalf("after the panics: %v", err)
	}
}

func TestUnaryGetsDeadline(t *testing.T) {
	n := &node{deadline: make(chan bool, 1)}
	c := serve(t, n)
	if _, err := c.ConsoleLog(context.Background(), &vzpb.ConsoleLogRequest{}); err != nil {
		t.Fatal(err)
	}
	if !<-n.deadline {
		t.Fatal("a call without deadline reached the handler without one")
	}
}

func TestLimits(t *testing.T) {
	c := serve(t, &node{})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := c.ConsoleLog(ctx, &vzpb.ConsoleLogRequest{MaxBytes: MaxReceive + 1}); err != nil {
		t.Fatalf("a large answer: %v", err)
	}
	limittest.Try(t, "gRPC message", func(t *testing.T, n int64) error {
		r := &vzpb.ConsoleLogRequest{Name: strings.Repeat("x", int(n))}
		r.Name = r.Name[proto.Size(r)-int(n):]
		_, err := serve(t, &node{}).ConsoleLog(t.Context(), r)
		if err != nil && status.Code(err) != codes.ResourceExhausted {
			t.Errorf("%v, want RESOURCE_EXHAUSTED", err)
		}
		return err
	})
	for name, unit := range map[string]string{"text of an error": "x ", "word of an error": "xx"} {
		limittest.Try(t, name, func(_ *testing.T, n int64) error {
			if kept := len(ClipError(strings.Repeat(unit, int(n))[:n])); kept < int(n) {
				return fmt.Errorf("%d bytes are kept", kept)
			}
			return nil
		})
	}
}

func TestLimitOfOpenCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lis, srv := bufconn.Listen(1<<20), NewServer(insecure.NewCredentials())
		vzpb.RegisterNodeServer(srv, &node{})
		go srv.Serve(lis)
		defer srv.Stop()
		conn, err := grpc.NewClient("passthrough:///x", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		var open atomic.Int64
		for range 1000 {
			go func() { // its request never comes
				if _, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, vzpb.Node_ConsoleLog_FullMethodName); err == nil {
					open.Add(1)
				}
			}()
		}
		synctest.Wait()
		limittest.Measured(t, "open gRPC calls on one connection", open.Load())
	})
}

func TestDialRefusesNonsense(t *testing.T) {
	for _, a := range []string{"", "host", "1:2:3"} {
		if _, err := Dial(a, identitytest.Client()); err == nil {
			t.Errorf("Dial(%q) succeeded", a)
		}
	}
}
