package master

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// join adds a user as admin, and returns how he talks to master i.
func (w *world) join(admin vzpb.ClusterClient, i int, name string, role cluster.Role) vzpb.ClusterClient {
	w.t.Helper()
	r, err := identity.NewRequest()
	if err != nil {
		w.t.Fatal(err)
	}
	resp, err := admin.AddUser(w.ctx, &vzpb.AddUserRequest{OpKey: w.opKey(), Name: name, Role: string(role), Csr: r.CSR})
	if err != nil {
		w.t.Fatal(err)
	}
	if strings.Contains(string(resp.Json), "BEGIN") || len(resp.Masters) != len(w.masters) {
		w.t.Errorf("user %s, masters %v", resp.Json, resp.Masters)
	}
	text, err := r.Complete([]byte(resp.Certificates))
	if err != nil {
		w.t.Fatal(err)
	}
	id, err := identity.Parse(text, []byte(resp.Trust))
	if err != nil {
		w.t.Fatal(err)
	}
	conn, err := w.lan.dial(w.addrs[i], id.Client(identity.AnyMaster))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { conn.Close() })
	return vzpb.NewClusterClient(conn)
}

// audited gives every master a log.
func audited(t *testing.T) func(i int, c *Config) {
	dir := t.TempDir()
	return func(_ int, c *Config) {
		log, err := audit.Open(dir+"/"+c.ID, c.ID)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = log.Close() })
		c.Audit = log
	}
}

// What a user may do follows his record, whichever master he asks and whatever he has open.
func TestUsers(t *testing.T) {
	inWorldOf(t, 3, []string{"n1"}, audited(t), func(w *world) {
		follower := (w.log.Leader() + 1) % 3
		admin, done := w.client(follower)
		defer done()
		w.template("t")
		ctid := w.running(admin, "web", "n1")
		clients := map[string]vzpb.ClusterClient{}
		for i, where := range []string{"leader", "follower"} {
			clients[where] = w.join(admin, (w.log.Leader()+i)%3, "u"+where, cluster.RoleViewer)
		}
		for where, c := range clients {
			name := "u" + where
			cordon := func() error {
				_, err := c.CordonNode(w.ctx, &vzpb.CordonNodeRequest{OpKey: w.opKey(), Name: "n1"})
				return err
			}
			_, err := c.ListNodes(w.ctx, &vzpb.ListNodesRequest{})
			wantCode(t, where+": a viewer looks", err, codes.OK)
			wantCode(t, where+": a viewer changes", cordon(), codes.PermissionDenied)
			_, err = admin.SetUserRole(w.ctx, &vzpb.SetUserRoleRequest{OpKey: w.opKey(), Name: name, Role: "operator"})
			wantCode(t, "role", err, codes.OK)
			wantCode(t, where+": an operator changes", cordon(), codes.OK)

			// Root on a host is an admin's business.
			_, err = c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "root", SpecJson: spec(func(s *cluster.Spec) { s.Privileged = true })})
			wantCode(t, where+": an operator makes a privileged container", err, codes.PermissionDenied)

			watch, err := c.WatchContainer(w.ctx, &vzpb.WatchContainerRequest{Name: ctid})
			if err == nil {
				_, err = watch.Recv()
			}
			wantCode(t, where+": watch", err, codes.OK)
			_, err = admin.RemoveUser(w.ctx, &vzpb.RemoveUserRequest{OpKey: w.opKey(), Name: name})
			wantCode(t, "remove", err, codes.OK)
			start := time.Now()
			for err = nil; err == nil; {
				_, err = watch.Recv()
			}
			wantCode(t, where+": an open watch of a removed user", err, codes.PermissionDenied)
			if d := time.Since(start); d > 5*time.Second {
				t.Errorf("%s: it was cut off after %v", where, d)
			}
			wantCode(t, where+": a removed user", cordon(), codes.PermissionDenied)

			// The name is given again: the former certificate stays worthless.
			w.join(admin, 0, name, cluster.RoleAdmin)
			wantCode(t, where+": a certificate of before", cordon(), codes.PermissionDenied)
		}
	})
}

// Somebody is always there who can add users.
func TestLastAdmin(t *testing.T) {
	inWorld(t, 1, nil, func(w *world) {
		admin, done := w.client(0)
		defer done()
		_, err := admin.RemoveUser(w.ctx, &vzpb.RemoveUserRequest{OpKey: w.opKey(), Name: "admin"})
		wantCode(t, "remove the last admin", err, codes.FailedPrecondition)
		_, err = admin.SetUserRole(w.ctx, &vzpb.SetUserRoleRequest{OpKey: w.opKey(), Name: "admin", Role: "viewer"})
		wantCode(t, "demote the last admin", err, codes.FailedPrecondition)
		w.join(admin, 0, "eve", cluster.RoleAdmin)
		_, err = admin.RemoveUser(w.ctx, &vzpb.RemoveUserRequest{OpKey: w.opKey(), Name: "admin"})
		wantCode(t, "remove one of two", err, codes.OK)
	})
}

// A user renews his own certificate and nobody else's; an admin's renewal ends the former ones.
func TestRenewUser(t *testing.T) {
	inWorld(t, 1, nil, func(w *world) {
		admin, done := w.client(0)
		defer done()
		vera := w.join(admin, 0, "vera", cluster.RoleViewer)
		renew := func(c vzpb.ClusterClient, name string) error {
			r, err := identity.NewRequest()
			if err != nil {
				t.Fatal(err)
			}
			resp, err := c.RenewUser(w.ctx, &vzpb.RenewUserRequest{OpKey: w.opKey(), Name: name, Csr: r.CSR})
			if err == nil {
				text, _ := r.Complete([]byte(resp.Certificates))
				if _, err := identity.Parse(text, []byte(resp.Trust)); err != nil {
					t.Errorf("the new certificate is not for the key: %v", err)
				}
			}
			return err
		}
		wantCode(t, "own", renew(vera, ""), codes.OK)
		wantCode(t, "another's", renew(vera, "admin"), codes.PermissionDenied)
		_, err := vera.Status(w.ctx, &vzpb.StatusRequest{})
		wantCode(t, "with the former one", err, codes.OK)
		wantCode(t, "by an admin", renew(admin, "vera"), codes.OK)
		_, err = vera.Status(w.ctx, &vzpb.StatusRequest{})
		wantCode(t, "with one of before an admin's renewal", err, codes.PermissionDenied)
		viola := w.join(admin, 0, "viola", cluster.RoleViewer)
		wantCode(t, "own by name", renew(viola, "viola"), codes.OK)
		_, err = viola.Status(w.ctx, &vzpb.StatusRequest{})
		wantCode(t, "with one of before that", err, codes.PermissionDenied)
	})
}

// Who did what is in the log of the master that carried it out, by the name of who wanted it, and the operation remembers it.
func TestAuditOfAMaster(t *testing.T) {
	inWorldOf(t, 3, []string{"n1"}, audited(t), func(w *world) {
		i := (w.log.Leader() + 1) % 3
		admin, done := w.client(i)
		defer done()
		w.template("t")
		ctid := w.running(admin, "web", "n1")
		vera := w.join(admin, i, "vera", cluster.RoleViewer)
		_, err := vera.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "web"})
		wantCode(t, "a viewer stops", err, codes.PermissionDenied)
		resp, err := admin.ReadAudit(w.ctx, &vzpb.ReadAuditRequest{Object: ctid})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range decodeJSON[[]audit.Record](t, resp.RecordsJson) {
			got = append(got, strings.Join([]string{string(r.Event), r.Caller, r.Method, r.Result}, " "))
			if r.Master != w.leader().cfg.ID || r.Via != w.masters[i].cfg.ID || r.Epoch != 1 {
				t.Errorf("%+v", r)
			}
		}
		want := []string{"end user admin CreateContainer OK", "begin user admin StartContainer ", "end user admin StartContainer OK", "denied user vera StopContainer PermissionDenied"}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		verify := func() []audit.Report {
			resp, err := admin.ReadAudit(w.ctx, &vzpb.ReadAuditRequest{Verify: true})
			if err != nil {
				t.Fatal(err)
			}
			return decodeJSON[[]audit.Report](t, resp.ReportsJson)
		}
		marks := 0
		for _, r := range verify() {
			if marks += r.Marks; r.Problem != "" || r.Error != "" {
				t.Errorf("%+v", r)
			}
		}
		if n := w.state().Operations().Len(); marks != n || n == 0 {
			t.Errorf("%d operations remember their records, of %d", marks, n)
		}
	})
}
