package auth

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

var update = flag.Bool("update", false, "write docs/access.md anew")

const docPath = "../../docs/access.md"

const docIntro = `# Who may call what

<!-- Written by pkg/auth/matrix_test.go from proto/*.proto: change the option ` + "`access`" + ` there, then run the test with -update. -->

Nobody may call a method that is not in these tables. An operator may do all that a viewer may, an admin all. "itself": only in its own
name. Audit log: "yes" is recorded before and after; "must" is refused when it can't be recorded. Some objects need more than the method
does: see [security.md](security.md).

`

// TestAccessPage: docs/access.md, which people read and review, is what the methods say. `go test ./pkg/auth -run AccessPage -update` writes it.
func TestAccessPage(t *testing.T) {
	table, err := Table()
	if err != nil {
		t.Fatal(err)
	}
	want := docIntro + Markdown(table)
	if *update {
		if err := os.WriteFile(docPath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(docPath); err != nil || string(got) != want {
		t.Errorf("docs/access.md is not fresh (%v): is the change of who may call what meant? Then run this test with -update", err)
	}
}

// page reads the tables of docs/access.md: method -> column -> cell.
func page(t *testing.T) map[string]map[string]string {
	t.Helper()
	b, err := os.ReadFile(docPath)
	if err != nil {
		t.Fatal(err)
	}
	cells := map[string]map[string]string{}
	service, head := "", []string(nil)
	for line := range strings.Lines(string(b)) {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "## "); ok {
			service, head = name, nil
		}
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| ---") {
			continue
		}
		cols := strings.Split(strings.Trim(line, "|"), "|")
		for i := range cols {
			cols[i] = strings.Trim(cols[i], " `")
		}
		if head == nil {
			head = cols
			continue
		}
		row := map[string]string{}
		for i, c := range cols {
			row[head[i]] = c
		}
		cells["/vz.v1."+service+"/"+cols[0]] = row
	}
	return cells
}

// who are the callers of the matrix, and the column of the page that says what they may.
var who = []struct {
	name, column string
	md           []string // the test's certificate, and what is said in metadata
}{
	{"no certificate", "no certificate", nil},
	{"viewer", "viewer", []string{"peer", "user/vera/1"}},
	{"operator", "operator", []string{"peer", "user/otto/2"}},
	{"admin", "admin", []string{"peer", "user/ada/3"}},
	{"node", "node", []string{"peer", "node/n1/4"}},
	{"master", "master", []string{"peer", "master/m1/5"}},
	{"removed user", "no certificate", []string{"peer", "user/ghost/6"}},
	{"user with a certificate of before", "no certificate", []string{"peer", "user/ada/33"}},
	{"unknown kind", "no certificate", []string{"peer", "robot/r2/7"}},
	{"unknown role", "no certificate", []string{"peer", "user/roland/8"}},
	{"viewer by a master", "viewer", []string{"peer", "master/m1/5", onBehalfOf, "user/vera/1"}},
	{"admin by a master", "admin", []string{"peer", "master/m1/5", onBehalfOf, "user/ada/3"}},
	{"node by a master", "node", []string{"peer", "master/m1/5", onBehalfOf, "node/n1/4"}},
	{"removed user by a master", "no certificate", []string{"peer", "master/m1/5", onBehalfOf, "user/ghost/6"}},
	{"nonsense by a master", "no certificate", []string{"peer", "master/m1/5", onBehalfOf, "x"}},
	{"nobody by a master", "no certificate", []string{"peer", "master/m1/5", onBehalfOf, ""}},
	{"viewer who says to be an admin", "viewer", []string{"peer", "user/vera/1", onBehalfOf, "user/ada/3"}},
	{"node that says to be a master", "node", []string{"peer", "node/n1/4", onBehalfOf, "master/m1/5"}},
	{"nobody who says to be an admin", "no certificate", []string{onBehalfOf, "user/ada/3"}},
}

func testUsers() map[string]cluster.User {
	users := map[string]cluster.User{}
	for _, u := range []struct {
		name   string
		role   cluster.Role
		serial string
	}{{"vera", "viewer", "1"}, {"otto", "operator", "2"}, {"ada", "admin", "3"}, {"roland", "emperor", "8"}} {
		users[u.name] = cluster.User{Name: u.name, Role: u.role, Certificates: []cluster.UserCertificate{{Serial: u.serial}}}
	}
	return users
}

// TestMatrix calls every method of every service as everybody, and compares with the page. The services are made from the descriptors, so
// that a new method is in it by itself.
func TestMatrix(t *testing.T) {
	r := newRig(t)
	want := page(t)
	table, err := Table()
	if err != nil {
		t.Fatal(err)
	}
	if len(table) != len(want) {
		t.Errorf("%d methods, %d on the page", len(table), len(want))
	}
	for _, rule := range table {
		for _, w := range who {
			cell := want[rule.Method][w.column]
			if want[rule.Method]["no certificate"] == "yes" {
				cell = "yes"
			}
			names := []string{"n1", "m1"} // whom the request is about; only one of them is the caller
			for _, name := range names {
				err := r.call(rule, name, w.md...)
				may := cell == "yes" || cell == "itself" && name == callerName(w.md)
				code := status.Code(err)
				switch {
				case may && code == codes.OK:
				case !may && code == codes.Unauthenticated && callerName(w.md) == "":
				case !may && code == codes.PermissionDenied && callerName(w.md) != "":
				default:
					t.Errorf("%s as %s, about %s: %v; the page says %q", rule.Method, w.name, name, err, cell)
				}
				if err != nil && !strings.Contains(err.Error(), "'") && !strings.Contains(err.Error(), ";") && !strings.Contains(err.Error(), "itself") {
					t.Errorf("%s as %s: %q does not say what to do", rule.Method, w.name, err)
				}
			}
		}
	}
	// A method that nobody has heard of is for nobody.
	for _, method := range []string{"/vz.v1.Cluster/Nope", "vz.v1.Cluster/Status", "/vz.v1.Cluster/Status/", ""} {
		if _, _, err := r.guard.admit(asPeer(context.Background(), "user/ada/3"), method); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%q: %v", method, err)
		}
	}
}

// callerName is the name that a caller may use, by his certificate or by a master's word.
func callerName(md []string) string {
	if !slices.Contains(md, "peer") {
		return ""
	}
	who := md[1]
	if len(md) > 2 && strings.HasPrefix(who, "master/") {
		who = md[3]
	}
	if who == "" {
		return ""
	}
	_, name, _ := strings.Cut(who, "/")
	name, _, _ = strings.Cut(name, "/")
	return cmp.Or(name, "?")
}

// TestPromises are those that hold whatever else the tables say.
func TestPromises(t *testing.T) {
	table, err := Table()
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range table {
		inCluster := strings.HasPrefix(r.Method, "/vz.v1.Cluster/")
		switch {
		case r.Recorded() && r.User == cluster.RoleViewer && !slices.Contains([]string{"RenewUser", "CreateAPIToken", "RevokeAPIToken", "Login"}, r.Name()): // their own credentials
			t.Errorf("%s: a viewer can change something", r.Method)
		case r.Recorded() && r.Anyone && !strings.HasPrefix(r.Method, "/vz.v1.Join/"):
			t.Errorf("%s: something can be changed without a certificate", r.Method)
		case inCluster && r.Node:
			t.Errorf("%s: a node's certificate is good for the API", r.Method)
		case r.Node && r.User != "":
			t.Errorf("%s is for nodes and for users", r.Method)
		}
	}
}

// rig serves every service that there is; a method that is reached answers with an empty message.
type rig struct {
	t     *testing.T
	guard *Guard
	log   *memory
	conn  *grpc.ClientConn
	mu    sync.Mutex
	users map[string]cluster.User
	fail  error                                                     // what unary calls end with
	serve func(ctx context.Context, stream grpc.ServerStream) error // what streams do after their first message
}

// memory is a log that can be looked at.
type memory struct {
	mu      sync.Mutex
	records []audit.Record
	err     error
}

func (m *memory) Append(r audit.Record, _ bool) (audit.Mark, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return audit.Mark{}, m.err
	}
	m.records = append(m.records, r)
	return audit.Mark{Master: "m1", Seq: uint64(len(m.records)), Hash: strings.Repeat("0", 64)}, nil
}

func (m *memory) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

func (m *memory) take() []audit.Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.records
	m.records = nil
	return all
}

// asPeer puts the certificate "KIND/NAME/SERIAL" into a context, as the transport does.
func asPeer(ctx context.Context, s string) context.Context {
	p := strings.Split(s, "/")
	return identity.NewContext(ctx, identity.Peer{Cluster: "c", Kind: identity.Kind(p[0]), Name: p[1], Serial: p[2]})
}

func peerOf(ctx context.Context) context.Context {
	md, _ := metadata.FromIncomingContext(ctx)
	if p := md.Get("peer"); len(p) > 0 {
		return asPeer(ctx, p[0])
	}
	return ctx
}

type peerStream struct{ grpc.ServerStream }

func (s peerStream) Context() context.Context { return peerOf(s.ServerStream.Context()) }

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{t: t, log: &memory{}, users: testUsers()}
	guard, err := New(Guard{
		Users: func(name string) (cluster.User, bool) {
			r.mu.Lock()
			defer r.mu.Unlock()
			u, ok := r.users[name]
			return u, ok
		},
		Log:    r.log,
		Object: func(_, ref string) (string, uint64) { return ref, 0 },
	})
	if err != nil {
		t.Fatal(err)
	}
	guard.recheck = 10 * time.Millisecond
	r.guard = guard
	srv := grpc.NewServer(
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			return next(peerOf(ctx), req)
		}, guard.Unary),
		grpc.ChainStreamInterceptor(func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			return next(srv, peerStream{ss})
		}, guard.Stream))
	protoregistry.GlobalFiles.RangeFilesByPackage("vz.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			srv.RegisterService(r.service(f.Services().Get(i)), nil)
		}
		return true
	})
	if err := guard.Covers(srv); err != nil {
		t.Fatal(err)
	}
	lis := bufconn.Listen(1 << 20)
	go func() { _ = srv.Serve(lis) }() // ends with Stop
	t.Cleanup(srv.Stop)
	r.conn, err = grpc.NewClient("passthrough:///x", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.conn.Close() })
	return r
}

// service makes handlers for all methods of a service.
func (r *rig) service(d protoreflect.ServiceDescriptor) *grpc.ServiceDesc {
	out := &grpc.ServiceDesc{ServiceName: string(d.FullName()), HandlerType: (*any)(nil)}
	for i := range d.Methods().Len() {
		m := d.Methods().Get(i)
		full := fmt.Sprintf("/%s/%s", d.FullName(), m.Name())
		if m.IsStreamingClient() || m.IsStreamingServer() {
			out.Streams = append(out.Streams, grpc.StreamDesc{StreamName: string(m.Name()), ServerStreams: true, ClientStreams: true,
				Handler: func(_ any, s grpc.ServerStream) error {
					if err := s.RecvMsg(dynamicpb.NewMessage(m.Input())); err != nil {
						return fmt.Errorf("wrapped: %w", err)
					}
					if r.serve != nil {
						return r.serve(s.Context(), s)
					}
					return nil
				}})
			continue
		}
		out.Methods = append(out.Methods, grpc.MethodDesc{MethodName: string(m.Name()),
			Handler: func(srv any, ctx context.Context, dec func(any) error, inter grpc.UnaryServerInterceptor) (any, error) {
				in := dynamicpb.NewMessage(m.Input())
				if err := dec(in); err != nil {
					return nil, err
				}
				return inter(ctx, in, &grpc.UnaryServerInfo{Server: srv, FullMethod: full}, func(context.Context, any) (any, error) {
					return dynamicpb.NewMessage(m.Output()), r.fail
				})
			}})
	}
	return out
}

// request makes a message in which the field that a caller may only fill with its own name has name.
func (r *rig) request(rule *Rule, name string) proto.Message {
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(rule.Method, "/"), "/", ".")))
	if err != nil {
		r.t.Fatal(err)
	}
	req := dynamicpb.NewMessage(d.(protoreflect.MethodDescriptor).Input())
	if rule.self == nil {
		return req
	}
	m := protoreflect.Message(req)
	for _, f := range rule.self[:len(rule.self)-1] {
		m = m.Mutable(f).Message()
	}
	if f := rule.self[len(rule.self)-1]; f.IsList() {
		m.Mutable(f).List().Append(protoreflect.ValueOfString(name))
	} else {
		m.Set(f, protoreflect.ValueOfString(name))
	}
	return req
}

func (r *rig) call(rule *Rule, name string, md ...string) error {
	return r.send(rule, r.request(rule, name), md...)
}

// send calls a method with one message and returns its error.
func (r *rig) send(rule *Rule, req proto.Message, md ...string) error {
	ctx := metadata.AppendToOutgoingContext(r.t.Context(), md...)
	stream, err := r.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, rule.Method)
	if err != nil {
		return err
	}
	_ = stream.SendMsg(req) // its error shows at RecvMsg
	_ = stream.CloseSend()
	for {
		if err := stream.RecvMsg(&vzpb.StatusResponse{}); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
	}
}
