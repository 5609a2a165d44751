package masterconn

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// master answers CordonNode as told, and remembers the keys.
type master struct {
	vzpb.UnimplementedClusterServer
	answer func(n int) error // for the n-th call, from 1

	mu   sync.Mutex
	keys []string
}

func (m *master) CordonNode(_ context.Context, r *vzpb.CordonNodeRequest) (*vzpb.NodeResponse, error) {
	m.mu.Lock()
	m.keys = append(m.keys, r.OpKey)
	n := len(m.keys)
	m.mu.Unlock()
	if err := m.answer(n); err != nil {
		return nil, err
	}
	return &vzpb.NodeResponse{}, nil
}

func (m *master) calls() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.keys)
}

// serve starts a master on loopback.
func serve(t *testing.T, m *master) string {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := rpc.NewServer(identitytest.Master("m1").Server())
	vzpb.RegisterClusterServer(srv, m)
	go func() { _ = srv.Serve(lis) }() // ends with Stop
	t.Cleanup(srv.Stop)
	return lis.Addr().String()
}

// nobody returns an address where nobody listens.
func nobody(t *testing.T) string {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	return lis.Addr().String()
}

func client(t *testing.T, addrs ...string) *Client {
	c := NewClient(addrs, func(a string) (*grpc.ClientConn, error) {
		return rpc.Dial(a, identitytest.User("alice").Client(identity.AnyMaster))
	})
	t.Cleanup(c.Close)
	return c
}

func cordon(key string) Call {
	return func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) error {
		_, err := stub.CordonNode(ctx, &vzpb.CordonNodeRequest{OpKey: key}, opts...)
		return err
	}
}

func always(c codes.Code) func(int) error {
	return func(int) error { return status.Error(c, "because") }
}

func TestMutateTriesOthersWithTheSameKey(t *testing.T) {
	leaderless := &master{answer: always(codes.Unavailable)}
	good := &master{answer: func(int) error { return nil }}
	c := client(t, nobody(t), serve(t, leaderless), serve(t, good))
	if err := c.Mutate(t.Context(), time.Minute, "k", cordon("k")); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(leaderless.calls(), []string{"k"}) || !slices.Equal(good.calls(), []string{"k"}) {
		t.Errorf("keys %v, %v", leaderless.calls(), good.calls())
	}
	// The one that answered is asked first the next time.
	if err := c.Mutate(t.Context(), time.Minute, "l", cordon("l")); err != nil || len(leaderless.calls()) != 1 {
		t.Errorf("%v; the leaderless master was asked %d times", err, len(leaderless.calls()))
	}
}

func TestMutateRetriesAfterUnknown(t *testing.T) {
	m := &master{answer: func(n int) error {
		if n < 3 {
			return status.Error(codes.Unknown, "leadership lost")
		}
		return nil
	}}
	c := client(t, serve(t, m))
	if err := c.Mutate(t.Context(), time.Minute, "k", cordon("k")); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(m.calls(), []string{"k", "k", "k"}) {
		t.Errorf("keys %v", m.calls())
	}
}

// TestCodes: what the masters say becomes what the operator sees, and only what may have been done is UNKNOWN_OUTCOME.
func TestCodes(t *testing.T) {
	for code, want := range map[codes.Code]clienterr.Code{
		codes.InvalidArgument: clienterr.Usage, codes.NotFound: clienterr.NotFound, codes.FailedPrecondition: clienterr.Conflict, codes.AlreadyExists: clienterr.Conflict, codes.Aborted: clienterr.Conflict,
		codes.ResourceExhausted: clienterr.Conflict, codes.PermissionDenied: clienterr.Denied, codes.Unauthenticated: clienterr.Denied, codes.Internal: clienterr.Internal,
		codes.Unimplemented: clienterr.Internal, codes.Unavailable: clienterr.Unreachable, codes.DeadlineExceeded: clienterr.UnknownOutcome, codes.Unknown: clienterr.UnknownOutcome,
	} {
		m := &master{answer: always(code)}
		window := time.Minute
		if want == clienterr.Unreachable || want == clienterr.UnknownOutcome {
			window = 2 * time.Second // it is asked again until then
		}
		err := client(t, serve(t, m)).Mutate(t.Context(), window, "k", cordon("k"))
		var e *clienterr.Error
		if !errors.As(err, &e) || e.Code != want || e.Op != "k" || strings.Contains(e.Error(), "\n") {
			t.Errorf("%v: %+v, want %s", code, err, want)
		}
		if want == clienterr.UnknownOutcome && !strings.Contains(e.Error(), "job show k") {
			t.Errorf("%v: no word on how to look it up: %s", code, e)
		}
	}
}

// TestLostConnection: the connection breaks after the request was sent, and nobody answers any more.
func TestLostConnection(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := rpc.NewServer(identitytest.Master("m1").Server())
	m := &master{answer: func(int) error {
		go srv.Stop() // closes the listener and cuts this very call off
		select {}
	}}
	vzpb.RegisterClusterServer(srv, m)
	go func() { _ = srv.Serve(lis) }() // ends with Stop
	err = client(t, lis.Addr().String()).Mutate(t.Context(), 2*time.Second, "k", cordon("k"))
	if e := clienterr.AsError(err); e.Code != clienterr.UnknownOutcome || e.Op != "k" {
		t.Errorf("%+v, want UNKNOWN_OUTCOME", e)
	}
}

func TestNobodyIsUnreachable(t *testing.T) {
	c := client(t, nobody(t), nobody(t))
	if e := clienterr.AsError(c.Mutate(t.Context(), 300*time.Millisecond, "k", cordon("k"))); e.Code != clienterr.Unreachable || !strings.Contains(e.Error(), "nothing was changed") {
		t.Errorf("%+v", e)
	}
	if e := clienterr.AsError(c.Read(t.Context(), 300*time.Millisecond, cordon(""))); e.Code != clienterr.Unreachable || e.Op != "" || !e.Retryable {
		t.Errorf("%+v", e)
	}
	if _, err := c.Connect(t.Context(), 300*time.Millisecond); clienterr.AsError(err).Code != clienterr.Unreachable {
		t.Errorf("%+v", err)
	}
}

// TestReasonOfAMaster: what a master says is reported, not that another one is dead.
func TestReasonOfAMaster(t *testing.T) {
	c := client(t, serve(t, &master{answer: always(codes.Unavailable)}), nobody(t))
	if e := clienterr.AsError(c.Read(t.Context(), 2*time.Second, cordon(""))); e.Code != clienterr.Unreachable || !strings.Contains(e.Error(), "because") {
		t.Errorf("%+v", e)
	}
}

func TestInterrupt(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if e := clienterr.AsError(client(t, nobody(t)).Mutate(ctx, time.Minute, "k", cordon("k"))); e.Code != clienterr.Interrupted {
		t.Errorf("before anything was sent: %+v", e)
	}
	ctx, cancel = context.WithCancel(t.Context())
	hang := &master{}
	release := make(chan struct{})
	t.Cleanup(func() { close(release) })
	hang.answer = func(int) error { cancel(); <-release; return nil }
	if e := clienterr.AsError(client(t, serve(t, hang)).Mutate(ctx, time.Minute, "k", cordon("k"))); e.Code != clienterr.UnknownOutcome {
		t.Errorf("after it was sent: %+v", e)
	}
}

// Who is not of the cluster, or takes something else for it, is told so at once: trying again would not help.
func TestCertificateNotAccepted(t *testing.T) {
	good := &master{answer: func(int) error { return nil }}
	addr := serve(t, good)
	day := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // when the identities of identitytest are good
	strange, err := identity.NewAuthority(identitytest.User("alice").Self().Cluster, nil, day)
	if err != nil {
		t.Fatal(err)
	}
	r, err := identity.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	certificates, err := strange.Sign(r.CSR, identity.Grant{Kind: identity.User, Name: "alice", Enrolment: 1}, day)
	if err != nil {
		t.Fatal(err)
	}
	text, err := r.Complete(certificates)
	if err != nil {
		t.Fatal(err)
	}
	record, err := strange.Record(identitytest.Seal, day)
	if err != nil {
		t.Fatal(err)
	}
	for what, trust := range map[string]string{"neither side": record.Certificate, "only the client": identitytest.Founding().Authorities[0].Certificate} {
		id, err := identity.Parse(text, []byte(trust))
		if err != nil {
			t.Fatal(err)
		}
		id.WithClock(func() time.Time { return day })
		c := NewClient([]string{addr}, func(a string) (*grpc.ClientConn, error) { return rpc.Dial(a, id.Client(identity.AnyMaster)) })
		t.Cleanup(c.Close)
		var e *clienterr.Error
		if err := c.Mutate(t.Context(), time.Minute, "k", cordon("k")); !errors.As(err, &e) || e.Code != clienterr.Denied {
			t.Errorf("trust of %s: %v", what, err)
		}
	}
	if len(good.calls()) > 0 {
		t.Error("the call was carried out")
	}
}

// The address of a node is as good as a master's: the node knows where they are.
func TestByNode(t *testing.T) {
	ca := identitytest.New(time.Now())
	start := func(creds credentials.TransportCredentials, answer func(int) error) string {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		srv := rpc.NewServer(creds)
		vzpb.RegisterClusterServer(srv, &master{answer: answer})
		go func() { _ = srv.Serve(lis) }() // ends with Stop
		t.Cleanup(srv.Stop)
		return lis.Addr().String()
	}
	m1 := start(ca.Issue(identity.Master, "m1", 1).Server(), func(int) error { return nil })
	n1 := start(ca.Issue(identity.Node, "n1", 1).NodeServer(func() []string { return []string{nobody(t), m1} }), nil)
	alice := ca.Issue(identity.User, "alice", 2)
	c := NewClient([]string{n1}, func(a string) (*grpc.ClientConn, error) { return rpc.Dial(a, alice.Client(identity.AnyMaster)) })
	defer c.Close()
	call := func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) error {
		_, err := stub.CordonNode(ctx, &vzpb.CordonNodeRequest{}, opts...)
		return err
	}
	var denied *clienterr.Error
	if err := c.Mutate(t.Context(), time.Minute, "op", call); !errors.As(err, &denied) || denied.Code != clienterr.Denied {
		t.Errorf("without a way to ask the node: %v", err)
	}
	c.Locate = func(ctx context.Context, addr string) ([]string, error) {
		return identity.Locate(ctx, addr, alice.Authorities())
	}
	if err := c.Mutate(t.Context(), time.Minute, "op", call); err != nil {
		t.Error(err)
	}

	// A master that is down or has no leader yet is waited for, and the node's certificate is not blamed.
	electing := start(ca.Issue(identity.Master, "m2", 1).Server(), always(codes.Unavailable))
	for _, addr := range []string{electing, nobody(t)} {
		n2 := start(ca.Issue(identity.Node, "n2", 1).NodeServer(func() []string { return []string{addr} }), nil)
		pair := NewClient([]string{addr, n2}, c.dial)
		defer pair.Close()
		pair.Locate = c.Locate
		var e *clienterr.Error
		if err := pair.Mutate(t.Context(), 2*time.Second, "op", call); !errors.As(err, &e) || e.Code != clienterr.Unreachable || strings.Contains(e.Message, "certificate") {
			t.Errorf("beside a node: %v", err)
		}
	}
}

// Clone tells whether its caller has announced itself.
func (m *master) Clone(_ *vzpb.CloneRequest, stream grpc.ServerStreamingServer[vzpb.TaskStatus]) error {
	if !release.Announced(stream.Context()) {
		return status.Error(codes.FailedPrecondition, "a released client")
	}
	return stream.Send(&vzpb.TaskStatus{})
}

func TestStreamsAnnounceTheRelease(t *testing.T) {
	c := client(t, serve(t, &master{}))
	open := func(ctx context.Context, stub vzpb.ClusterClient) (Stream[*vzpb.TaskStatus], error) {
		return stub.Clone(ctx, &vzpb.CloneRequest{})
	}
	if err := Watch(t.Context(), c, time.Minute, open, func(*vzpb.TaskStatus) (bool, error) { return true, nil }); err != nil {
		t.Errorf("a watch: %v", err)
	}
	stub, err := c.Connect(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	stream, err := open(t.Context(), stub)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Errorf("a stream: %v", err)
	}
}
