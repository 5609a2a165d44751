package identity_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// who is a server that tells callers who they are.
type who struct {
	vzpb.UnimplementedClusterServer
}

func (who) GetOperation(ctx context.Context, _ *vzpb.GetOperationRequest) (*vzpb.GetOperationResponse, error) {
	p, _ := identity.FromContext(ctx)
	return &vzpb.GetOperationResponse{Json: []byte(p.String())}, nil
}

func (who) WatchContainer(_ *vzpb.WatchContainerRequest, s vzpb.Cluster_WatchContainerServer) error {
	<-s.Context().Done()
	return s.Context().Err()
}

// serve starts a server and returns its address.
func serve(t *testing.T, creds credentials.TransportCredentials) string {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := rpc.NewServer(creds)
	vzpb.RegisterClusterServer(srv, who{})
	go srv.Serve(lis)
	t.Cleanup(srv.Stop)
	return lis.Addr().String()
}

func ask(t *testing.T, addr string, creds credentials.TransportCredentials) (string, error) {
	t.Helper()
	conn, err := rpc.Dial(addr, creds)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	r, err := vzpb.NewClusterClient(conn).GetOperation(t.Context(), &vzpb.GetOperationRequest{})
	return string(r.GetJson()), err
}

// Every connection is refused that must be: at the API, at an agent's port, and at raft's.
func TestRefused(t *testing.T) {
	now := time.Now()
	ca, other, old := identitytest.New(now), identitytest.New(now), identitytest.New(now.Add(-31*24*time.Hour))
	server := ca.Issue(identity.Master, "m1", 1)
	agent := ca.Issue(identity.Node, "n1", 1)
	gone := ca.Issue(identity.Node, "gone", 4)
	revoked := []cluster.Revocation{{Kind: "node", Name: "gone", Upto: 4}}
	server.Revoke(revoked)
	agent.Revoke(revoked)
	api, node := serve(t, server.Server()), serve(t, agent.NodeServer(func() []string { return nil }))
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	raft := server.Listen(lis, identity.Master)
	defer raft.Close()
	go func() {
		for {
			c, err := raft.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte("!")) // the client looks
			c.Close()
		}
	}()
	anonymous, err := identity.Anonymous([]byte(ca.PEM()))
	if err != nil {
		t.Fatal(err)
	}
	// Somebody with a certificate of an authority that is not ours, who trusts ours.
	foreign := func(from identitytest.CA) *identity.Identity {
		key, chain := from.Issue(identity.Master, "m1", 1).Split()
		id, err := identity.Parse([]byte(key+chain), []byte(ca.PEM()))
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	for _, test := range []struct {
		name            string
		id              *identity.Identity // nil: no certificate
		api, node, raft bool               // whether it is let in
	}{
		{"a master", ca.Issue(identity.Master, "m2", 2), true, true, true},
		{"a node", ca.Issue(identity.Node, "n2", 2), true, true, false},
		{"a user", ca.Issue(identity.User, "alice", 3), true, false, false},
		{"no certificate", nil, true, false, false}, // to join, and for nothing else: it has no name
		{"another authority", foreign(other), false, false, false},
		{"ended", foreign(old), false, false, false},
		{"removed", gone, false, false, false},
		{"removed and let in again", ca.Issue(identity.Node, "gone", 5), true, true, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			master, agentCreds := anonymous, anonymous
			if test.id != nil {
				master, agentCreds = test.id.Client(identity.AnyMaster), test.id.Client(identity.ServerName(identity.Node, "n1"))
			}
			name, err := ask(t, api, master)
			if (err == nil) != test.api {
				t.Errorf("API: %q, %v", name, err)
			}
			if test.name == "removed" && (status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "was removed")) {
				t.Errorf("nobody told it that it was removed: %v", err)
			}
			want := "a caller without a certificate"
			if test.id != nil {
				want = test.id.Self().String()
			}
			if err == nil && name != want {
				t.Errorf("the server takes it for %q, want %q", name, want)
			}
			if name, err := ask(t, node, agentCreds); (err == nil) != test.node {
				t.Errorf("agent: %q, %v", name, err)
			}
			if err := hear(test.id, lis.Addr().String()); (err == nil) != test.raft {
				t.Errorf("raft: %v", err)
			}
		})
	}
	// The other way round: a client is not content with anybody either.
	client := ca.Issue(identity.Master, "m3", 3)
	for what, creds := range map[string]credentials.TransportCredentials{
		"a node for a master":            client.Client(identity.AnyMaster),
		"a node for another one":         client.Client(identity.ServerName(identity.Node, "n2")),
		"a server of another authority":  other.Issue(identity.Master, "m3", 3).Client(identity.AnyNode),
		"a node that was removed itself": removedServer(ca, client),
	} {
		if name, err := ask(t, node, creds); err == nil {
			t.Errorf("a client takes %s: %q", what, name)
		}
	}
}

// removedServer is a client that knows that n1 was removed.
func removedServer(ca identitytest.CA, client *identity.Identity) credentials.TransportCredentials {
	id := client.Copy()
	id.Revoke([]cluster.Revocation{{Kind: "node", Name: "n1", Upto: 9}})
	return id.Client(identity.AnyNode)
}

// hear connects to a port that is not gRPC and waits for the first byte.
func hear(id *identity.Identity, addr string) error {
	var c net.Conn
	var err error
	if id == nil {
		// As blunt as can be: whatever the server is.
		c, err = tls.Dial("tcp", addr, &tls.Config{ServerName: identity.AnyMaster})
	} else {
		c, err = id.Dial(addr, identity.AnyMaster, 5*time.Second)
	}
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = io.ReadFull(c, make([]byte, 1))
	return err
}

// Who is removed loses the streams that he has open, and nobody else does.
func TestRemovedIsCutOff(t *testing.T) {
	now := time.Now()
	ca := identitytest.New(now)
	server := ca.Issue(identity.Master, "m1", 1)
	addr := serve(t, server.Server())
	open := func(id *identity.Identity) (vzpb.Cluster_WatchContainerClient, func()) {
		conn, err := rpc.Dial(addr, id.Client(identity.AnyMaster))
		if err != nil {
			t.Fatal(err)
		}
		s, err := vzpb.NewClusterClient(conn).WatchContainer(t.Context(), &vzpb.WatchContainerRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return s, func() { conn.Close() }
	}
	stays, closeStays := open(ca.Issue(identity.Node, "n1", 1))
	defer closeStays()
	goes, closeGoes := open(ca.Issue(identity.Node, "n2", 2))
	defer closeGoes()
	stayed := make(chan error, 1)
	go func() {
		_, err := stays.Recv()
		stayed <- err
	}()
	for server.Peers() < 2 {
		time.Sleep(time.Millisecond)
	}
	server.Revoke([]cluster.Revocation{{Kind: "node", Name: "n2", Upto: 2}})
	if _, err := goes.Recv(); err == nil {
		t.Error("its stream goes on")
	}
	select {
	case err := <-stayed:
		t.Errorf("another one's stream ended, too: %v", err)
	default:
	}
}

// The authority certifies a key and nothing else that a request may ask for.
func TestRequestThatAsksForMore(t *testing.T) {
	now := time.Now()
	ca, err := identity.NewAuthority("c1", nil, now)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	weak, err := ecdsa.GenerateKey(elliptic.P224(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	grant := identity.Grant{Kind: identity.Node, Name: "n1", Enrolment: 1}
	for name, test := range map[string]struct {
		csr x509.CertificateRequest
		key *ecdsa.PrivateKey
		ok  bool
	}{
		"nothing":         {x509.CertificateRequest{}, key, true},
		"another name":    {x509.CertificateRequest{Subject: pkix.Name{CommonName: "n2"}}, key, false},
		"a master's name": {x509.CertificateRequest{DNSNames: []string{"master.vzcluster"}}, key, false},
		"a master's URI":  {x509.CertificateRequest{URIs: []*url.URL{{Scheme: "vz", Host: "c1", Path: "/master/m1"}}}, key, false},
		"to be an authority": {x509.CertificateRequest{ExtraExtensions: []pkix.Extension{
			{Id: []int{2, 5, 29, 19}, Critical: true, Value: []byte{0x30, 0x03, 0x01, 0x01, 0xff}}}}, key, false},
		"a weak key": {x509.CertificateRequest{}, weak, false},
	} {
		der, err := x509.CreateCertificateRequest(rand.Reader, &test.csr, test.key)
		if err != nil {
			t.Fatal(err)
		}
		chain, err := ca.Sign(der, grant, now)
		if (err == nil) != test.ok {
			t.Errorf("%s: %v", name, err)
		}
		if err != nil {
			continue
		}
		if p, _, err := identity.Describe(chain); err != nil || p.Kind != identity.Node || p.Name != "n1" || p.Enrolment() != 1 {
			t.Errorf("%s: the certificate is for %v, %v", name, p, err)
		}
	}
}

// A host finds its cluster by the pin in its token, and tells nobody else its secret.
func TestDiscover(t *testing.T) {
	now := time.Now()
	ca, err := identity.NewAuthority("c1", nil, now)
	if err != nil {
		t.Fatal(err)
	}
	next, err := identity.NewAuthority("c1", ca, now)
	if err != nil {
		t.Fatal(err)
	}
	stranger, err := identity.NewAuthority("c2", nil, now)
	if err != nil {
		t.Fatal(err)
	}
	m1, err := next.Issue(identity.Grant{Kind: identity.Master, Name: "m1", Enrolment: 1}, now)
	if err != nil {
		t.Fatal(err)
	}
	addr := serve(t, m1.Server())
	for _, a := range []*identity.Authority{next, ca} { // a token of before a rotation is still good
		trust, err := identity.Discover(t.Context(), addr, a.Pin())
		if err != nil {
			t.Fatal(err)
		}
		creds, err := identity.Anonymous(trust)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ask(t, addr, creds); err != nil {
			t.Errorf("by the pin of %s: %v", a.ID(), err)
		}
	}
	var wrong *identity.WrongClusterError
	if _, err := identity.Discover(t.Context(), addr, stranger.Pin()); !errors.As(err, &wrong) {
		t.Errorf("another cluster's token: %v", err)
	}
}
