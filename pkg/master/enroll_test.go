package master

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// token makes a join token as the command line does.
func (w *world) token(kind identity.Kind, name string, life time.Duration) identity.Token {
	w.t.Helper()
	c, done := w.client(0)
	defer done()
	t := identity.NewToken(kind)
	r, err := c.CreateToken(w.ctx, &vzpb.CreateTokenRequest{OpKey: w.opKey(), Id: t.ID, Hash: identity.HashSecret(t.Secret()), Kind: string(kind), Name: name, TtlNs: int64(life)})
	if err != nil {
		w.t.Fatal(err)
	}
	return t.For(identity.Pin(r.Pin))
}

// enroll asks a master to let a host in, without a certificate.
func (w *world) enroll(master int, r *vzpb.EnrollRequest) (*vzpb.EnrollResponse, error) {
	w.t.Helper()
	creds, err := identity.Anonymous([]byte(identitytest.Founding().Authorities[0].Certificate))
	if err != nil {
		w.t.Fatal(err)
	}
	conn, err := w.lan.dial(w.addrs[master], creds)
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	return vzpb.NewJoinClient(conn).Enroll(w.ctx, r)
}

func newCSR(t *testing.T, names ...string) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: names}, key)
	if err != nil {
		t.Fatal(err)
	}
	return csr
}

// A join token lets in the one host that it is for, once, and nobody else.
func TestJoinTokens(t *testing.T) {
	inWorld(t, 3, []string{"n1"}, func(w *world) {
		good := w.token(identity.Node, "", 0)
		bound := w.token(identity.Node, "n7", 0)
		short := w.token(identity.Node, "", time.Minute)
		master := w.token(identity.Master, "", 0)
		again := w.token(identity.Node, "n1", 0)
		w.settle(2 * time.Minute)
		// The operator has added m4 before its host comes with its token. m5 keeps no log, so it is known only if it has been there.
		c, done := w.client(0)
		defer done()
		for _, r := range []*vzpb.AddMasterRequest{{Id: "m4", ApiAddr: "m4:7700", RaftAddr: "m4:7701"}, {Id: "m5", ApiAddr: "m5:7700"}} {
			if _, err := c.AddMaster(w.ctx, r); err != nil {
				t.Fatal(err)
			}
		}
		csr := newCSR(t)
		stranger := identity.NewToken(identity.Node)
		for i, test := range []struct {
			name, as string
			token    identity.Token
			kind     identity.Kind
			csr      []byte
			want     string // in the error; empty: let in
		}{
			{"a request that asks for more", "n2", good, identity.Node, newCSR(t, "master.vzcluster"), "asks for names"},
			{"no request", "n2", good, identity.Node, nil, "certificate request"},
			{"a name that nobody can have", "N 2", good, identity.Node, csr, "name"},
			{"the name of a node that is there", "n1", good, identity.Node, csr, "already"},
			{"good", "n2", good, identity.Node, csr, ""},
			{"the answer was lost", "n2", good, identity.Node, csr, ""},
			{"the answer was lost, says another name", "n3", good, identity.Node, csr, "used already"},
			{"used twice", "n2", good, identity.Node, newCSR(t), "used already"},
			{"ended", "n3", short, identity.Node, csr, "expired at"},
			{"of the other role", "m4", good, identity.Master, csr, "for a node, not for a master"},
			{"of the other role, the other way round", "n3", master, identity.Node, csr, "for a master, not for a node"},
			{"a user", "alice", good, identity.User, csr, "not for a user"},
			{"of another cluster", "n3", stranger, identity.Node, csr, "another cluster"},
			{"for another name", "n3", bound, identity.Node, csr, "n7 only"},
			{"for this name", "n7", bound, identity.Node, csr, ""},
			{"the name of a master that is there", "m5", master, identity.Master, csr, "already"},
			{"a master that was added before", "m4", master, identity.Master, csr, ""},
			{"a node that lost its identity", "n1", again, identity.Node, csr, ""},
		} {
			r, err := w.enroll(i%3, &vzpb.EnrollRequest{Token: test.token.ID, Secret: test.token.Secret(), Kind: string(test.kind), Name: test.as, Csr: test.csr})
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: got %v, want %q", test.name, err, test.want)
			}
			if err != nil {
				if c := status.Code(err); c != codes.PermissionDenied && c != codes.InvalidArgument {
					t.Errorf("%s: code %v would be tried again", test.name, c)
				}
				continue
			}
			if p, _, err := identity.Describe([]byte(r.Certificates)); err != nil || p.Kind != test.kind || p.Name != test.as {
				t.Errorf("%s: the certificate is for %v, %v", test.name, p, err)
			}
			if (len(r.SealKey) > 0) != (test.kind == identity.Master) {
				t.Errorf("%s: masters' key: %d bytes", test.name, len(r.SealKey))
			}
		}
		// A wrong secret is as unknown as a wrong token: nobody can try out ids.
		_, err := w.enroll(0, &vzpb.EnrollRequest{Token: bound.ID, Secret: "x", Kind: "node", Name: "n7", Csr: csr})
		if err == nil || !strings.Contains(err.Error(), "not known here") {
			t.Errorf("a wrong secret: %v", err)
		}
		// The new n1 is the one that counts.
		w.settle(5 * time.Second)
		if a := w.agents["n1"]; status.Code(a.ended()) != codes.PermissionDenied {
			t.Errorf("the old n1 still reports: %v", a.ended())
		}
		for tok := range w.state().Tokens().All() {
			if tok.Hash == "" || strings.Contains(tok.Hash, good.Secret()) {
				t.Errorf("in the records: %+v", tok)
			}
		}
	})
}

// An agent speaks for its own node.
func TestNodeReportsForAnother(t *testing.T) {
	inWorld(t, 1, []string{"n1"}, func(w *world) {
		liar := newAgent("n2")
		liar.who = identitytest.Node("n3")
		w.start(liar)
		w.settle(3 * time.Second)
		if err := liar.ended(); status.Code(err) != codes.PermissionDenied {
			t.Errorf("node n3 as n2: %v, want PERMISSION_DENIED", err)
		}
		if _, ok := w.state().Nodes().Get("n2"); ok {
			t.Error("n2 is in the records")
		}
	})
}

// A node that is removed loses its session within moments, and is told why when it comes back. One that has containers is not.
func TestRemoveNode(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2"}, func(w *world) {
		w.template("t")
		c, done := w.client(1)
		defer done()
		ctid := w.running(c, "101", "n1")
		remove := func(name string, force bool) error {
			_, err := c.RemoveNode(w.ctx, &vzpb.RemoveNodeRequest{OpKey: w.opKey(), Name: name, Force: force})
			return err
		}
		wantCode(t, "a node that nobody knows", remove("n9", false), codes.NotFound)
		wantCode(t, "a node with a container", remove("n1", false), codes.FailedPrecondition)
		wantCode(t, "a node that is alive, by force", remove("n1", true), codes.FailedPrecondition)
		wantCode(t, "an empty node", remove("n2", false), codes.OK)
		w.settle(5 * time.Second)
		if err := w.agents["n2"].ended(); status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "was removed") {
			t.Errorf("n2 was not told that it was removed: %v", err)
		}
		if _, ok := w.state().Nodes().Get("n2"); ok {
			t.Error("n2 is back in the records")
		}
		if w.node("n1").State != cluster.NodeOnline {
			t.Error("n1 was cut off, too")
		}
		// A lost one, with what it had.
		w.stop("n1")
		w.settle(20 * time.Second)
		wantCode(t, "a lost node with a container", remove("n1", false), codes.FailedPrecondition)
		wantCode(t, "a lost node with a container, by force", remove("n1", true), codes.OK)
		if _, ok := w.state().Containers().Get(ctid); ok {
			t.Error("its container is still in the records")
		}
		if gone, ok := w.state().Gone().Get(ctid); !ok || gone.Epoch == 0 {
			t.Error("its container's last epoch is not known any more")
		}
	})
}

// Another authority takes over: the masters follow by themselves, the former one is trusted until nobody needs it, and then no longer.
func TestRotateAuthority(t *testing.T) {
	inWorld(t, 3, []string{"n1"}, func(w *world) {
		c, done := w.client(1)
		defer done()
		first := decodeJSON[[]cluster.AuthorityInfo](t, must(c.ListAuthorities(w.ctx, &vzpb.ListAuthoritiesRequest{})).Json)
		former := first[0].ID
		_, err := c.DropAuthority(w.ctx, &vzpb.DropAuthorityRequest{OpKey: w.opKey(), Id: former, Force: true})
		wantCode(t, "dropping the one that signs", err, codes.FailedPrecondition)
		rotate := &vzpb.RotateAuthorityRequest{OpKey: w.opKey()}
		for range 2 { // the same operation again makes no third authority
			if _, err := c.RotateAuthority(w.ctx, rotate); err != nil {
				t.Fatal(err)
			}
		}
		_, err = c.RotateAuthority(w.ctx, &vzpb.RotateAuthorityRequest{OpKey: w.opKey()})
		wantCode(t, "rotating while a former one is trusted", err, codes.FailedPrecondition)
		sessions := w.agents["n1"].sessions()
		w.settle(3 * time.Second)
		now := decodeJSON[[]cluster.AuthorityInfo](t, must(c.ListAuthorities(w.ctx, &vzpb.ListAuthoritiesRequest{})).Json)
		if len(now) != 2 || !now[0].Signs || now[1].ID != former || len(now[1].NeededBy) != 1 || now[1].NeededBy[0] != "node n1" {
			t.Errorf("after the rotation: %+v; want the masters to have followed, and the node, which is a dummy, not", now)
		}
		for _, m := range w.masters {
			if got := m.cfg.Identity.Info(); got.Authority != now[0].ID || len(got.Trusts) != 2 {
				t.Errorf("master %s: %+v", m.cfg.ID, got)
			}
		}
		_, err = c.DropAuthority(w.ctx, &vzpb.DropAuthorityRequest{OpKey: w.opKey(), Id: former})
		wantCode(t, "dropping one that is needed", err, codes.FailedPrecondition)
		// Somebody who has only heard of the former one still gets in.
		before, done1 := w.client(2)
		defer done1()
		if _, err := before.Status(w.ctx, &vzpb.StatusRequest{}); err != nil {
			t.Errorf("who only knows the former authority is refused while it is trusted: %v", err)
		}
		if _, err := c.DropAuthority(w.ctx, &vzpb.DropAuthorityRequest{OpKey: w.opKey(), Id: former, Force: true}); err != nil {
			t.Fatal(err)
		}
		w.settle(3 * time.Second)
		if w.node("n1").State != cluster.NodeOnline || w.agents["n1"].sessions() != sessions {
			t.Error("a running session was broken")
		}
		late, done2 := w.client(2)
		defer done2()
		if _, err := late.Status(w.ctx, &vzpb.StatusRequest{}); err == nil {
			t.Error("a new connection by the former authority's certificate is taken")
		}
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
