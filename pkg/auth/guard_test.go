package auth

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

var otto = []string{"peer", "user/otto/2"}

func (r *rig) setUser(u cluster.User) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.users[u.Name] = u
}

// An open stream ends within Recheck when its user may not have it any more, whatever its handler waits for.
func TestOpenStreamIsCut(t *testing.T) {
	for what, change := range map[string]func(*rig){
		"removed": func(r *rig) { r.mu.Lock(); delete(r.users, "otto"); r.mu.Unlock() },
		"demoted": func(r *rig) {
			r.setUser(cluster.User{Name: "otto", Role: cluster.RoleViewer, Certificates: []cluster.UserCertificate{{Serial: "2"}}})
		},
		"certificate withdrawn": func(r *rig) { r.setUser(cluster.User{Name: "otto", Role: cluster.RoleAdmin}) },
	} {
		for _, method := range []string{vzpb.Cluster_Exec_FullMethodName, vzpb.Cluster_ImportTemplate_FullMethodName} {
			r := newRig(t)
			running, ended := make(chan struct{}), make(chan error, 1)
			r.serve = func(_ context.Context, s grpc.ServerStream) error {
				close(running)
				err := s.RecvMsg(&vzpb.ExecRequest{}) // never comes
				ended <- err
				return err
			}
			ctx := metadata.AppendToOutgoingContext(t.Context(), otto...)
			s, err := r.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
			if err != nil {
				t.Fatal(err)
			}
			if err := s.SendMsg(&vzpb.ExecRequest{}); err != nil {
				t.Fatal(err)
			}
			<-running
			change(r)
			start := time.Now()
			if err := s.RecvMsg(&vzpb.ExecResponse{}); status.Code(err) != codes.PermissionDenied {
				t.Errorf("%s, %s: %v", what, method, err)
			}
			if err := <-ended; err == nil {
				t.Errorf("%s, %s: the handler got a message", what, method)
			}
			if d := time.Since(start); d > 5*time.Second {
				t.Errorf("%s, %s: cut off after %v", what, method, d)
			}
			if recs := r.log.take(); len(recs) != 2 || recs[1].Event != audit.End || recs[1].Result != "PermissionDenied" {
				t.Errorf("%s, %s: recorded %+v", what, method, recs)
			}
		}
	}
}

// A handler's panic reaches the interceptors outside, which keep the process alive.
func TestPanicInStream(t *testing.T) {
	r := newRig(t)
	r.guard.recheck = time.Hour // a recheck would refuse this caller first
	s := &stream{g: r.guard, r: r.guard.rules[vzpb.Cluster_Exec_FullMethodName]}
	defer func() {
		if p := recover(); p == nil || !strings.Contains(p.(string), "boom") {
			t.Errorf("recovered %v", p)
		}
	}()
	_ = r.guard.whileAllowed(s, Caller{}, func() error { panic("boom") })
	t.Error("the panic is gone")
}

// What a method changes is recorded before and after, with who, what and how it ended; and no more of the request than the method allows.
func TestRecords(t *testing.T) {
	r := newRig(t)
	r.guard.Object = func(method, ref string) (string, uint64) {
		if method == vzpb.Cluster_CreateContainer_FullMethodName && (ref == "web" || ref == "101") {
			return "101", 7
		}
		return ref, 0
	}
	const secret = "hunter2"
	md := []string{"peer", "master/m2/9", onBehalfOf, "user/otto/2"}
	send := func(method string, req any) []audit.Record {
		t.Helper()
		ctx := metadata.AppendToOutgoingContext(t.Context(), md...)
		s, err := r.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
		if err != nil {
			t.Fatal(err)
		}
		_ = s.SendMsg(req)
		_ = s.CloseSend()
		for err == nil {
			err = s.RecvMsg(&vzpb.StatusResponse{})
		}
		recs := r.log.take()
		for _, rec := range recs {
			text := strings.ToLower(strings.Join([]string{rec.Object, rec.Op, rec.Result, rec.Method}, " "))
			for k, v := range rec.Params {
				text += " " + k + "=" + v
			}
			if strings.Contains(text, secret) {
				t.Errorf("%s: the secret is in the log: %s", method, text)
			}
		}
		return recs
	}
	recs := send(vzpb.Cluster_CreateContainer_FullMethodName, &vzpb.CreateContainerRequest{OpKey: "k1", Name: "web", On: "n1", SpecJson: []byte(secret)})
	if len(recs) != 2 {
		t.Fatalf("%+v", recs)
	}
	want := audit.Record{Event: audit.Begin, Caller: "user otto", Serial: "2", Via: "m2", Method: "CreateContainer", Op: "k1", Object: "101", Epoch: 7}
	got := recs[0]
	if got.Params["on"] != "n1" || len(got.Params) != 1 {
		t.Errorf("params %v", got.Params)
	}
	got.Params = nil
	if !equal(got, want) {
		t.Errorf("begin: %+v", got)
	}
	want.Event, want.Begin, want.Result = audit.End, 1, "OK"
	if !equal(recs[1], want) {
		t.Errorf("end: %+v", recs[1])
	}
	// The command's words and its environment are the user's own business.
	recs = send(vzpb.Cluster_Exec_FullMethodName, &vzpb.ExecRequest{Part: &vzpb.ExecRequest_Start_{Start: &vzpb.ExecRequest_Start{
		Name: "101", Argv: []string{"mysql", "-p" + secret}, Env: []string{"PW=" + secret}}}})
	if len(recs) != 2 || recs[0].Object != "101" {
		t.Errorf("exec: %+v", recs)
	}
	// Questions are not recorded, refused changes are.
	if recs := send(vzpb.Cluster_Status_FullMethodName, &vzpb.StatusRequest{}); len(recs) != 0 {
		t.Errorf("a question: %+v", recs)
	}
	recs = send(vzpb.Cluster_RemoveMaster_FullMethodName, &vzpb.RemoveMasterRequest{Ids: []string{"m1", "m3"}})
	if len(recs) != 1 || recs[0].Event != audit.Denied || recs[0].Object != "m1,m3" || recs[0].Result != "PermissionDenied" {
		t.Errorf("denied: %+v", recs)
	}
	md = nil
	if recs := send(vzpb.Cluster_RemoveMaster_FullMethodName, &vzpb.RemoveMasterRequest{Ids: []string{"m1"}}); len(recs) != 0 {
		t.Errorf("whoever can connect can fill the log: %+v", recs)
	}
}

func equal(a, b audit.Record) bool {
	return a.Event == b.Event && a.Begin == b.Begin && a.Caller == b.Caller && a.Serial == b.Serial && a.Via == b.Via && a.Method == b.Method &&
		a.Op == b.Op && a.Object == b.Object && a.Epoch == b.Epoch && a.Result == b.Result && len(a.Params) == len(b.Params)
}

// When the log can't be written, nobody gets rights or a copy of everything; containers can still be moved away.
func TestUnwritableLog(t *testing.T) {
	r := newRig(t)
	r.log.err = errors.New("no space left on device")
	table, err := Table()
	if err != nil {
		t.Fatal(err)
	}
	strict := 0
	for _, rule := range table {
		if rule.User == "" {
			continue
		}
		err := r.call(rule, "", "peer", "user/ada/3")
		if rule.Changes != vzpb.Access_SECURITY {
			if err != nil {
				t.Errorf("%s: %v", rule.Method, err)
			}
			continue
		}
		if strict++; status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "audit log") {
			t.Errorf("%s is done without a record: %v", rule.Method, err)
		}
	}
	if strict == 0 {
		t.Error("no method is about security")
	}
}

// What a caller says of himself does not get through a master.
func TestForward(t *testing.T) {
	ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs(onBehalfOf, "user/ada/3"))
	for _, c := range []struct {
		ctx  context.Context
		want string
	}{{ctx, ""}, {asPeer(ctx, "user/vera/1"), "user/vera/1"}, {asPeer(ctx, "master/m1/1"), "user/ada/3"}} {
		md := metadata.Pairs(onBehalfOf, "user/ada/3", onBehalfOf, "x")
		if Forward(c.ctx, md); len(md.Get(onBehalfOf)) != 1 || md.Get(onBehalfOf)[0] != c.want {
			t.Errorf("%v, want %q", md, c.want)
		}
	}
}

func TestRequire(t *testing.T) {
	ctx := func(k identity.Kind, role cluster.Role) context.Context {
		return context.WithValue(context.Background(), callerKey{}, Caller{Peer: identity.Peer{Kind: k, Name: "x"}, Role: role})
	}
	for _, c := range []struct {
		ctx  context.Context
		want codes.Code
	}{
		{context.Background(), codes.Unauthenticated}, {ctx(identity.User, cluster.RoleOperator), codes.PermissionDenied},
		{ctx(identity.User, cluster.RoleAdmin), codes.OK}, {ctx(identity.User, ""), codes.PermissionDenied}, {ctx(identity.Master, ""), codes.OK},
	} {
		if err := Require(c.ctx, cluster.RoleAdmin, "container 101 is privileged"); status.Code(err) != c.want {
			t.Errorf("%v, want %v", err, c.want)
		}
	}
}

// To a master that knows nothing yet a user is no stranger: another one will know him.
func TestUsersNotKnownYet(t *testing.T) {
	r := newRig(t)
	r.guard.Ready = func() bool { return false }
	rule := r.guard.rules[vzpb.Cluster_Status_FullMethodName]
	if err := r.call(rule, "", "peer", "user/ghost/6"); status.Code(err) != codes.Unavailable {
		t.Error(err)
	}
	if err := r.call(rule, "", "peer", "user/ada/3"); err != nil {
		t.Error(err)
	}
}

// Whoever can connect without a certificate leaves a record only of what he achieves.
func TestRecordOfNobody(t *testing.T) {
	r := newRig(t)
	rule := r.guard.rules[vzpb.Join_Enroll_FullMethodName]
	if err := r.call(rule, ""); err != nil {
		t.Fatal(err)
	}
	if recs := r.log.take(); len(recs) != 1 || recs[0].Event != audit.End || recs[0].Result != "OK" {
		t.Errorf("let in: %+v", recs)
	}
	r.fail = status.Error(codes.PermissionDenied, "wrong token")
	if err := r.call(rule, ""); err == nil {
		t.Fatal("no error")
	}
	if recs := r.log.take(); len(recs) != 0 {
		t.Errorf("refused: %+v", recs)
	}
	r.fail, r.log.err = nil, errors.New("no space left on device")
	if err := r.call(rule, ""); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("let in without a record: %v", err)
	}
}
