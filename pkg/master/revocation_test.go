package master

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// answers tells whether a shell still echoes after the time that a revocation may take.
func (w *world) answers(shell grpc.BidiStreamingClient[vzpb.ExecRequest, vzpb.ExecResponse]) error {
	w.settle(5 * time.Second)
	_ = shell.Send(&vzpb.ExecRequest{Part: &vzpb.ExecRequest_Stdin{Stdin: []byte("id")}})
	return errOf(shell.Recv())
}

func TestRevocationsEndOpenShells(t *testing.T) {
	for name, revoke := range map[string]func(w *world, admin, ad vzpb.ClusterClient){
		"role": func(w *world, admin, _ vzpb.ClusterClient) {
			w.succeeds(admin.SetUserRole(w.ctx, &vzpb.SetUserRoleRequest{OpKey: w.opKey(), Name: "ad", Role: "operator"}))
		},
		"remove": func(w *world, admin, _ vzpb.ClusterClient) {
			w.succeeds(admin.RemoveUser(w.ctx, &vzpb.RemoveUserRequest{OpKey: w.opKey(), Name: "ad"}))
		},
		"renew": func(w *world, admin, _ vzpb.ClusterClient) {
			w.succeeds(admin.RenewUser(w.ctx, &vzpb.RenewUserRequest{OpKey: w.opKey(), Name: "ad", Csr: newCSR(w.t)}))
		},
		"renew by himself": func(w *world, _, ad vzpb.ClusterClient) {
			w.succeeds(ad.RenewUser(w.ctx, &vzpb.RenewUserRequest{OpKey: w.opKey(), Name: "ad", Csr: newCSR(w.t)}))
		},
	} {
		for via := range 2 { // the leader, and a follower
			t.Run(name+"/"+strconv.Itoa(via), func(t *testing.T) {
				withClient(t, 3, []string{"n1"}, func(w *world, admin vzpb.ClusterClient) {
					w.runningPrivileged(admin)
					w.running(admin, "web", "n1")
					ad := w.join(admin, (w.log.Leader()+via)%3, "ad", cluster.RoleAdmin)
					root, err := w.shell(ad, "priv")
					w.succeeds(nil, err)
					plain, err := w.shell(ad, "web")
					w.succeeds(nil, err)
					wantCode(w.t, "before", w.answers(root), codes.OK)
					revoke(w, admin, ad)
					wantCode(w.t, "the privileged shell", w.answers(root), codes.PermissionDenied)
					if err := w.answers(plain); (err == nil) != (name == "role") {
						w.t.Errorf("the unprivileged shell: %v", err)
					}
				})
			})
		}
	}
}

// The stream is opened by an admin, and says what it is for when he is none any more.
func TestLateFirstMessage(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, admin vzpb.ClusterClient) {
		w.runningPrivileged(admin)
		stream, err := w.join(admin, 0, "ad", cluster.RoleAdmin).Exec(w.ctx)
		w.succeeds(nil, err)
		w.settle(time.Millisecond)
		w.succeeds(admin.SetUserRole(w.ctx, &vzpb.SetUserRoleRequest{OpKey: w.opKey(), Name: "ad", Role: "operator"}))
		_ = stream.Send(&vzpb.ExecRequest{Part: &vzpb.ExecRequest_Start_{Start: &vzpb.ExecRequest_Start{Name: "priv", Argv: []string{"sh"}}}})
		wantCode(w.t, "exec", errOf(stream.Recv()), codes.PermissionDenied)
	})
}

// A former leader goes on relaying a shell, but only while it would hear of a revocation.
func TestShellOnFormerLeader(t *testing.T) {
	withClient(t, 3, []string{"n1"}, func(w *world, admin vzpb.ClusterClient) {
		w.running(admin, "web", "n1")
		first := w.log.Leader()
		shell, err := w.shell(w.join(admin, first, "otto", cluster.RoleOperator), "web")
		w.succeeds(nil, err)
		w.log.Elect((first + 1) % 3)
		wantCode(w.t, "after an election", w.answers(shell), codes.OK)
		w.log.Cut(first)
		wantCode(w.t, "in a partition", w.answers(shell), codes.Unavailable)
	})
}

func (w *world) connect(r identity.Request, certificates, trust string) *grpc.ClientConn {
	w.t.Helper()
	text, err := r.Complete([]byte(certificates))
	w.succeeds(nil, err)
	id, err := identity.Parse(text, []byte(trust))
	w.succeeds(nil, err)
	conn, err := w.lan.dial(w.addrs[0], id.Client(identity.AnyMaster))
	w.succeeds(nil, err)
	w.t.Cleanup(func() { conn.Close() })
	return conn
}

func TestRevokeOthers(t *testing.T) {
	withClient(t, 1, nil, func(w *world, old vzpb.ClusterClient) {
		w.succeeds(old.CreateAPIToken(w.ctx, &vzpb.CreateAPITokenRequest{OpKey: w.opKey(), Hash: strings.Repeat("a", 64)}))
		r, err := identity.NewRequest()
		w.succeeds(nil, err)
		resp, err := old.RenewUser(w.ctx, &vzpb.RenewUserRequest{OpKey: w.opKey(), Csr: r.CSR})
		w.succeeds(nil, err)
		wantCode(w.t, "the old one meanwhile", errOf(old.Status(w.ctx, &vzpb.StatusRequest{})), codes.OK)
		renewed, revoke := vzpb.NewClusterClient(w.connect(r, resp.Certificates, resp.Trust)), &vzpb.RenewUserRequest{OpKey: w.opKey(), RevokeOthers: true}
		for range 2 { // the answer was lost
			w.succeeds(renewed.RenewUser(w.ctx, revoke))
		}
		wantCode(w.t, "the old one", errOf(old.Status(w.ctx, &vzpb.StatusRequest{})), codes.PermissionDenied)
		if u, _ := w.state().Users().Get("admin"); len(u.Tokens) > 0 {
			w.t.Error("a token is left")
		}
	})
}

func TestMasterThatNeverJoined(t *testing.T) {
	withClient(t, 1, nil, func(w *world, admin vzpb.ClusterClient) {
		listed := func(name string) bool {
			list, err := admin.ListMasters(w.ctx, &vzpb.ListMastersRequest{})
			w.succeeds(nil, err)
			found, err := admin.Verify(w.ctx, &vzpb.VerifyRequest{})
			w.succeeds(nil, err)
			is := slices.ContainsFunc(decodeJSON[[]cluster.MasterInfo](w.t, list.Json), func(m cluster.MasterInfo) bool { return m.ID == name })
			if is != strings.Contains(string(found.Json), "master "+name) {
				w.t.Errorf("%s is listed: %v; verify finds %s", name, is, found.Json)
			}
			return is
		}
		token := w.token(identity.Master, "", 0)
		r, err := identity.NewRequest()
		w.succeeds(nil, err)
		enroll := &vzpb.EnrollRequest{Token: token.ID, Secret: token.Secret(), Kind: "master", Name: "m9", Csr: r.CSR}
		resp, err := w.enroll(0, enroll)
		w.succeeds(nil, err)
		m9 := w.connect(r, resp.Certificates, resp.Trust)
		if !listed("m9") {
			w.t.Error("m9 is not listed")
		}
		w.succeeds(admin.RemoveMaster(w.ctx, &vzpb.RemoveMasterRequest{OpKey: w.opKey(), Ids: []string{"m9"}}))
		w.settle(5 * time.Second)
		if _, err := vzpb.NewJoinClient(m9).Renew(w.ctx, &vzpb.RenewRequest{Csr: newCSR(w.t)}); err == nil || listed("m9") {
			w.t.Errorf("after its removal it is listed, or renews its certificate (%v)", err)
		}
		wantCode(w.t, "its token again", errOf(w.enroll(0, enroll)), codes.PermissionDenied)

		// A member can leave with its certificate, as for a resync.
		w.succeeds(admin.AddMaster(w.ctx, &vzpb.AddMasterRequest{Id: "m8", ApiAddr: "m8:7700"}))
		m8, err := w.lan.dial(w.addrs[0], identitytest.Master("m8").Client(identity.AnyMaster))
		w.succeeds(nil, err)
		defer m8.Close()
		w.succeeds(vzpb.NewClusterClient(m8).RemoveMaster(w.ctx, &vzpb.RemoveMasterRequest{OpKey: w.opKey(), Ids: []string{"m8"}, KeepIdentity: true}))
		if !listed("m8") {
			w.t.Error("m8 is not listed")
		}
	})
}

func TestViewerCannotFillAuditLog(t *testing.T) {
	const calls = 400
	for name, call := range map[string]func(w *world, c vzpb.ClusterClient){
		"denied": func(w *world, c vzpb.ClusterClient) {
			_, _ = c.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "web"})
		},
		"failing": func(w *world, c vzpb.ClusterClient) {
			_, _ = c.RevokeAPIToken(w.ctx, &vzpb.RevokeAPITokenRequest{OpKey: w.opKey(), Id: "unknown"})
		},
		"succeeding": func(w *world, c vzpb.ClusterClient) {
			_, _ = c.CreateAPIToken(w.ctx, &vzpb.CreateAPITokenRequest{OpKey: w.opKey(), Login: true, Hash: identity.NewBearer("vera").Hash()})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldOf(t, 1, nil, audited(t), func(w *world) {
				admin, done := w.client(0)
				defer done()
				vera, token := w.join(admin, 0, "vera", cluster.RoleViewer), cluster.APIToken{Hash: strings.Repeat("a", 64)}
				w.succeeds(admin.CreateAPIToken(w.ctx, &vzpb.CreateAPITokenRequest{OpKey: w.opKey(), User: "vera", Hash: token.Hash}))
				for range calls {
					call(w, vera)
				}
				w.settle(time.Minute)
				resp, err := admin.ReadAudit(w.ctx, &vzpb.ReadAuditRequest{Caller: "user vera", Limit: 10000})
				w.succeeds(nil, err)
				single, summed := 0, 0
				for _, r := range decodeJSON[[]audit.Record](w.t, resp.RecordsJson) {
					if n, err := strconv.Atoi(r.Params["calls"]); err == nil {
						summed += n
					} else if r.Event != audit.End {
						single++
					}
				}
				if single != 100 || summed != calls-single {
					w.t.Errorf("%d calls have a record, and %d are in a sum", single, summed)
				}
				call(w, vera) // what the minute has added
				wantCode(w.t, "revoking a token", errOf(vera.RevokeAPIToken(w.ctx, &vzpb.RevokeAPITokenRequest{OpKey: w.opKey(), Id: token.ID()})), codes.OK)
			})
		})
	}
}

func TestErrorsAreBounded(t *testing.T) {
	withClient(t, 1, nil, func(w *world, c vzpb.ClusterClient) {
		for _, name := range []string{strings.Repeat("x", 1<<20), strings.Repeat("ä ", 1<<18)} {
			for _, err := range []error{errOf(c.ListContainers(w.ctx, &vzpb.ListContainersRequest{Name: name})), errOf(w.shell(c, name))} {
				if s := status.Convert(err); s.Code() != codes.NotFound || len(s.Message()) > 2048 || !strings.HasSuffix(s.Message(), "shows the containers") {
					w.t.Errorf("%v with %d bytes: %.100s", s.Code(), len(s.Message()), s.Message())
				}
			}
		}
	})
}
