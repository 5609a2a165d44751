package rest_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master"
	"github.com/vzcluster/vzcluster/pkg/store/memlog"
)

type object = map[string]any

// rig is two real masters without nodes. Each role has a user of its name.
type rig struct {
	t     *testing.T
	urls  []string
	log   *memlog.Cluster
	roots *x509.CertPool
	users map[cluster.Role]*identity.Identity
	node  *identity.Identity
	alter atomic.Pointer[func(*status.Status) error]
}

func init() { slog.SetDefault(slog.New(slog.DiscardHandler)) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newRig(t *testing.T, edit ...func(*master.HTTPConfig)) *rig {
	now, seal := time.Now(), identity.NewSealKey()
	ca := must(identity.NewAuthority(strings.Repeat("a", 32), nil, now))
	issue := func(kind identity.Kind, name string) *identity.Identity {
		return must(ca.Issue(identity.Grant{Kind: kind, Name: name, Enrolment: 1}, now))
	}
	r := &rig{t: t, log: memlog.New(2), roots: x509.NewCertPool(), users: map[cluster.Role]*identity.Identity{}, node: issue(identity.Node, "n1")}
	r.roots.AppendCertsFromPEM([]byte(ca.PEM()))
	founding := identity.Founding{Authorities: []cluster.Authority{must(ca.Record(seal, now))}, Enrolments: 1}
	for _, role := range cluster.Roles() {
		id := issue(identity.User, string(role))
		r.users[role] = id
		founding.Users = append(founding.Users, cluster.User{Name: string(role), Role: role, Certificates: []cluster.UserCertificate{{Serial: id.Self().Serial, Expires: id.Expires()}}})
	}
	for i := range 7 {
		founding.Users = append(founding.Users, cluster.User{Name: fmt.Sprint("admin", i), Role: cluster.RoleAdmin})
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	dir := t.TempDir()
	t.Cleanup(func() { cancel(); wg.Wait() })
	for i := range 2 {
		name, api := fmt.Sprint("m", i+1), must(net.Listen("tcp", "127.0.0.1:0"))
		web := master.HTTPConfig{Listener: must(net.Listen("tcp", "127.0.0.1:0")), Rate: 1e6}
		for _, e := range edit {
			e(&web)
		}
		r.urls = append(r.urls, "https://"+web.Listener.Addr().String())
		r.log.SetAddr(i, api.Addr().String())
		records := must(audit.Open(dir+"/"+name, name))
		m := must(master.New(master.Config{ID: name, Advertise: api.Addr().String(), Identity: issue(identity.Master, name), Seal: seal,
			Founding: founding, Audit: records, HTTP: &web}, r.log.Member(i), nil, api, master.WithDialer(r.dial)))
		wg.Go(func() {
			defer records.Close()
			if err := m.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		defer r.await(name+" to know the cluster", func() bool {
			st, _ := m.View()
			return st.Masters().Len() == 2 && st.Authorities().Len() > 0
		})
	}
	return r
}

func (r *rig) await(what string, done func() bool) {
	r.t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatal("waited in vain for " + what)
		}
	}
}

// client talks to the master that does not lead.
type client struct {
	*rig
	http    *http.Client
	headers []string
}

// as makes a client that shows the certificate of id, or none.
func (r *rig) as(id *identity.Identity) client {
	conf := &tls.Config{RootCAs: r.roots}
	if id != nil {
		key, chain := id.Split()
		conf.Certificates = []tls.Certificate{must(tls.X509KeyPair([]byte(chain), []byte(key)))}
	}
	transport := &http.Transport{TLSClientConfig: conf, ForceAttemptHTTP2: true}
	r.t.Cleanup(transport.CloseIdleConnections)
	return client{rig: r, http: &http.Client{Transport: transport, Timeout: time.Minute}}
}

func (r *rig) admin() client { return r.as(r.users[cluster.RoleAdmin]) }

func (c client) with(headers ...string) client {
	c.headers = append(headers, c.headers...)
	return c
}

func (c client) bearer(token string) client { return c.with("Authorization", "Bearer "+token) }

// token has c make one.
func (c client) token(body string) string {
	c.t.Helper()
	return c.want(200, "POST /v1/tokens", body)["token"].(string)
}

func (c client) open(request, body string) (*http.Response, error) {
	verb, path, _ := strings.Cut(request, " ")
	req := must(http.NewRequest(verb, c.urls[1-max(0, c.log.Leader())]+path, strings.NewReader(body)))
	for i := 0; i < len(c.headers); i += 2 {
		req.Header.Set(c.headers[i], c.headers[i+1])
	}
	return c.http.Do(req)
}

// do returns the answer, with its body if that is JSON.
func (c client) do(request, body string) (*http.Response, object) {
	c.t.Helper()
	resp, err := c.open(request, body)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	var out object
	if strings.HasSuffix(resp.Header.Get("Content-Type"), "json") {
		if err := json.Unmarshal(must(io.ReadAll(resp.Body)), &out); err != nil {
			c.t.Fatalf("%s: %v", request, err)
		}
		conforms(c.t, resp, out)
	}
	return resp, out
}

func (c client) want(status int, request, body string) object {
	c.t.Helper()
	resp, out := c.do(request, body)
	if resp.StatusCode != status {
		c.t.Fatalf("%s: %s, want %d: %v", request, resp.Status, status, out)
	}
	return out
}
