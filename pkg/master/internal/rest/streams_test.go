package rest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cli"
	vzclient "github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rest"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/scheduler/textfmt"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// echo is a master whose commands repeat their input.
type echo struct {
	vzpb.UnimplementedClusterServer
	hungUp chan struct{}
	flood  int // bytes
}

func (echo) GetCaller(context.Context, *vzpb.GetCallerRequest) (*vzpb.GetCallerResponse, error) {
	return &vzpb.GetCallerResponse{Role: "admin"}, nil
}

func (echo) Status(context.Context, *vzpb.StatusRequest) (*vzpb.StatusResponse, error) {
	return &vzpb.StatusResponse{}, nil
}

// Dump has a node with room for a million containers.
func (echo) Dump(_ *vzpb.DumpRequest, s vzpb.Cluster_DumpServer) error {
	var text bytes.Buffer
	node := scheduler.Node{Name: "n1", State: cluster.NodeOnline, Capacity: cluster.Resources{CPUMilli: 1 << 30, MemoryBytes: 1 << 50, DiskBytes: 1 << 50}}
	return errors.Join(textfmt.Write(&text, scheduler.Snapshot{Nodes: []scheduler.Node{node}}), s.Send(&vzpb.DumpResponse{Data: text.Bytes()}))
}

func (e echo) Exec(s vzpb.Cluster_ExecServer) error {
	for {
		r, err := s.Recv()
		out := r.GetStdin()
		switch {
		case err != nil:
			e.hungUp <- struct{}{}
			return err
		case r.GetStart().GetName() == "none":
			return status.Error(codes.NotFound, "unknown")
		case r.GetStart() != nil:
			continue
		case r.GetStdinEof(), string(out) == "exit":
			return s.Send(&vzpb.ExecResponse{Part: &vzpb.ExecResponse_ExitCode{ExitCode: 3}})
		case r.GetResize() != nil:
			out = fmt.Append(nil, r.GetResize().Rows, r.GetResize().Cols)
		case string(out) == "flood":
			out = bytes.Repeat([]byte("x"), e.flood)
		}
		if s.Send(&vzpb.ExecResponse{Part: &vzpb.ExecResponse_Stdout{Stdout: out}}) != nil || string(out) == "crash" {
			return status.Error(codes.Unavailable, "the node is gone")
		}
	}
}

func (echo) ImportTemplate(s vzpb.Cluster_ImportTemplateServer) error {
	for size := 0; ; {
		r, err := s.Recv()
		switch size += len(r.GetData()); {
		case err == io.EOF:
			return s.SendAndClose(&vzpb.TemplateResponse{Json: fmt.Appendf(nil, `{"size":%d}`, size)})
		case err != nil:
			return err
		case r.GetHeader().GetName() == "none":
			return status.Error(codes.Unavailable, "no node is online")
		}
	}
}

func serveEcho(t *testing.T, e echo) (*rest.Server, http.Header) {
	lis := must(net.Listen("tcp", "127.0.0.1:0"))
	srv := grpc.NewServer(grpc.StreamInterceptor(func(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if who := metadata.ValueFromIncomingContext(s.Context(), "vz-on-behalf-of"); len(who) != 1 || !strings.HasPrefix(who[0], "user/ann/") {
			t.Errorf("%s is called on behalf of %q", info.FullMethod, who)
		}
		return next(srv, s)
	}))
	vzpb.RegisterClusterServer(srv, e)
	go srv.Serve(lis)
	t.Cleanup(srv.Stop)
	conn := must(grpc.NewClient(lis.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials())))
	t.Cleanup(func() { conn.Close() })
	c := vzclient.Over(cli.NewClient([]string{"m1"}, func(string) (*grpc.ClientConn, error) { return conn, nil }), 0)
	return must(rest.New(rest.Config{Cluster: conn, Client: c, Page: http.NotFoundHandler()})), http.Header{"Authorization": {"Bearer " + identity.NewBearer("ann").Reveal()}}
}

func TestCommandsAndTemplates(t *testing.T) {
	api, header := serveEcho(t, echo{hungUp: make(chan struct{}, 9)})
	for _, c := range []struct {
		request, body string
		broken        bool
		status        int
		want          string
	}{
		{"POST /v1/containers/a/exec", `{"stdin": "hello"}`, false, 200, `"exit_code":3,"stdout":"hello","stderr":"","truncated":false`},
		{"POST /v1/containers/a/exec", `{"stdin": "crash"}`, false, 504, "UNKNOWN_OUTCOME"}, // a 503 would invite running it again
		{"POST /v1/containers/none/exec", "", false, 404, "NOT_FOUND"},
		{"PUT /v1/templates/a", strings.Repeat("x", 600_000), false, 200, `"size":600000`},
		{"PUT /v1/templates/a", strings.Repeat("x", 600_000), true, 400, "broke off"},
		{"PUT /v1/templates/none", "x", false, 503, "no node is online"},
	} {
		verb, path, _ := strings.Cut(c.request, " ")
		req, answer := httptest.NewRequest(verb, path, strings.NewReader(c.body)), httptest.NewRecorder()
		if req.Header = header; c.broken {
			req.Body = io.NopCloser(io.MultiReader(io.LimitReader(req.Body, 300_000), iotest.ErrReader(io.ErrUnexpectedEOF)))
		}
		if api.ServeHTTP(answer, req); answer.Code != c.status || !strings.Contains(answer.Body.String(), c.want) {
			t.Errorf("%s %.20s: %d %.200s, want %d with %s", c.request, c.body, answer.Code, answer.Body, c.status, c.want)
		}
	}
}

func TestTerminal(t *testing.T) {
	e := echo{hungUp: make(chan struct{}, 9)}
	api, header := serveEcho(t, e)
	web := httptest.NewServer(api)
	defer web.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, exit := range []bool{true, false} {
		ws, _, err := websocket.Dial(ctx, web.URL+"/v1/containers/a/terminal", &websocket.DialOptions{HTTPHeader: header})
		if err != nil {
			t.Fatal(err)
		}
		say := func(kind websocket.MessageType, text, want string) {
			sent := ws.Write(ctx, kind, []byte(text))
			if _, got, err := ws.Read(ctx); strings.TrimSpace(string(got)) != want {
				t.Fatalf("%s: got %q (%v, %v), want %s", text, got, sent, err, want)
			}
		}
		say(websocket.MessageBinary, "ls", "ls")
		if say(websocket.MessageText, `{"rows": 50, "cols": 120}`, "50 120"); exit {
			say(websocket.MessageBinary, "exit", `{"exit_code":3}`)
		}
		ws.CloseNow()
	}
	select {
	case <-e.hungUp:
	case <-ctx.Done():
		t.Error("the shell outlives its client")
	}
}

func TestLimitsOfAnswers(t *testing.T) {
	post := func(t *testing.T, e echo, path, body string, out any) {
		api, header := serveEcho(t, e)
		req, answer := httptest.NewRequest("POST", path, strings.NewReader(body)), httptest.NewRecorder()
		req.Header = header
		if api.ServeHTTP(answer, req); answer.Code != 200 || json.Unmarshal(answer.Body.Bytes(), out) != nil {
			t.Fatalf("%d %.300s", answer.Code, answer.Body)
		}
	}
	limittest.Try(t, "each output of `exec` over REST", func(t *testing.T, n int64) error {
		var r rest.CommandResult
		if post(t, echo{flood: int(n)}, "/v1/containers/a/exec", `{"stdin": "flood"}`, &r); r.Truncated != (len(r.Stdout) < int(n)) {
			t.Errorf("%d of %d bytes, truncated: %v", len(r.Stdout), n, r.Truncated)
		}
		if r.Truncated {
			return errors.New("truncated")
		}
		return nil
	})
	t.Run("capacity", func(t *testing.T) {
		var room struct{ Count int }
		post(t, echo{}, "/v1/capacity", `{"spec": {"resources": {"cpu_milli": 100, "memory_bytes": 134217728, "disk_bytes": 134217728}}}`, &room)
		limittest.Measured(t, "containers that `POST /v1/capacity` counts", room.Count)
	})
	limittest.Try(t, "message to a terminal", func(t *testing.T, n int64) error {
		api, header := serveEcho(t, echo{hungUp: make(chan struct{}, 9)})
		web := httptest.NewServer(api)
		defer web.Close()
		ws, _, err := websocket.Dial(t.Context(), web.URL+"/v1/containers/a/terminal", &websocket.DialOptions{HTTPHeader: header})
		if err != nil {
			t.Fatal(err)
		}
		defer ws.CloseNow()
		const resize = `{"rows": 1, "cols": 1}`
		_ = ws.Write(t.Context(), websocket.MessageText, []byte(strings.Repeat(" ", int(n)-len(resize))+resize)) // see the answer
		_, _, err = ws.Read(t.Context())
		return err
	})
}
