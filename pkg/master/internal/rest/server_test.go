package rest_test

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master"
)

func TestBadRequests(t *testing.T) {
	admin := newRig(t).admin()
	for _, c := range []struct {
		request, body string
		status        int
		says          string
	}{
		{"GET /v1/nothing", "", 404, "no such route"},
		{"PUT /v1/containers", "", 405, "GET, POST"},
		{"GET /v1/containers/web", "", 404, `"web": unknown`},
		{"GET /v1/jobs/migration/7", "", 404, `"migration/7": unknown`},
		{"GET /v1/containers?page_size=many", "", 400, "page_size"},
		{"GET /v1/verify?limit=-1", "", 400, "limit"},
		{"GET /v1/containers?search=%ff", "", 200, ""},
		{"DELETE /v1/containers/web?dryrun=true", "", 400, `"dryrun": unknown`},
		{"DELETE /v1/containers/web?force=perhaps", "", 400, "neither true nor false"},
		{"DELETE /v1/containers/web", `{"dry_run": true}`, 400, "takes no body"},
		{"POST /v1/containers/web/stop?dry_run=true", "", 400, "in the body"},
		{"POST /v1/containers/web/stop", `{"name": "other"}`, 400, "body.name"},
		{"POST /v1/nodes/n1/uncordon", `{"cordon": true}`, 400, "body.cordon"},
		{"POST /v1/containers", `{"name": "web"`, 400, "not JSON"},
		{"POST /v1/containers", `{} {}`, 400, "not JSON"},
		{"POST /v1/containers", `null`, 400, "expected object"},
		{"POST /v1/containers", "{\"name\": \"\xe4\"}", 400, "UTF-8"},
		{"POST /v1/containers", `{"name": "web", "spec": {"ram": 1}}`, 400, "body.spec.ram"},
		{"POST /v1/containers", `{"name": "web", "spec": {"resources": {"memory_bytes": "1G"}}}`, 400, "body.spec.resources.memory_bytes"},
		{"POST /v1/containers", "\uFEFF{\r\n\"name\": \"web\", \"spec\": {\"template\": \"t\"}}\r\n", 404, "template"},
		{"POST /v1/containers", `{"name": "` + strings.Repeat("x", 1<<20) + `"}`, 413, "larger"},
		{"POST /v1/containers", `{"name": "web", "spec": {"template": "t", "resources": {"memory_bytes": 134217728.0, "disk_bytes": 2e9}}}`, 404, `"t"`},
		{"POST /v1/containers", `{"name": "web", "spec": {"template": "t", "resources": {"memory_bytes": 134217728.5}}}`, 400, "body.spec.resources.memory_bytes"},
		{"PATCH /v1/rebalance", "", 400, "none given"},
		{"GET /v1/containers/web/terminal", "", 426, "WebSocket"},
	} {
		resp, out := admin.do(c.request, c.body)
		if resp.StatusCode != c.status || !strings.Contains(fmt.Sprint(out["detail"]), c.says) {
			t.Errorf("%s %.60q: %s %v, want %d with %q", c.request, c.body, resp.Status, out, c.status, c.says)
		}
	}
}

func TestDocumentHasNoBlobs(t *testing.T) {
	doc := fmt.Sprint(newRig(t).as(nil).want(200, "GET /openapi.json", ""))
	if !strings.Contains(doc, "/v1/containers") || strings.Contains(doc, "base64") || strings.Contains(doc, "_json") {
		t.Error("the document lacks routes, or describes encoded data")
	}
}

func TestRateLimit(t *testing.T) {
	r := newRig(t, func(c *master.HTTPConfig) { c.Rate = 1 })
	nobody := r.as(nil)
	for range 4 {
		nobody.want(401, "GET /v1/status", "")
	}
	r.await("a refusal", func() bool {
		resp, _ := nobody.do("GET /v1/status", "")
		return resp.StatusCode == 429 && resp.Header.Get("Retry-After") != ""
	})
	time.Sleep(1100 * time.Millisecond)
	nobody.want(401, "GET /v1/status", "")
}

func TestStreamLimit(t *testing.T) {
	r := newRig(t)
	admin := r.admin()
	var end func() error
	for range 16 {
		end = must(admin.open("GET /v1/events", "")).Body.Close
		defer end()
	}
	admin.want(429, "GET /v1/events", "")
	admin.want(200, "GET /v1/status", "")
	_ = end()
	r.await("a free stream", func() bool {
		resp, _ := admin.do("GET /v1/events", "")
		return resp.StatusCode == 200
	})
}

func TestOwnCertificateIsReloaded(t *testing.T) {
	ca := must(identity.NewAuthority("public", nil, time.Now()))
	file := filepath.Join(t.TempDir(), "web.pem")
	renew := func(modified time.Time) *x509.Certificate {
		cert := must(ca.IssueHTTPS([]string{"127.0.0.1"}, time.Now()))
		text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Leaf.Raw}),
			pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(cert.PrivateKey))})...)
		if os.WriteFile(file, text, 0o600) != nil || os.Chtimes(file, modified, modified) != nil {
			t.Fatal("cannot write", file)
		}
		return cert.Leaf
	}
	renew(time.Unix(1, 0))
	r := newRig(t, func(c *master.HTTPConfig) { c.CertFile, c.KeyFile = file, file })
	r.roots = x509.NewCertPool()
	r.roots.AppendCertsFromPEM([]byte(ca.PEM()))
	r.admin().want(200, "GET /v1/status", "")
	next := renew(time.Unix(2, 0))
	shown := func() *x509.Certificate {
		resp, _ := r.admin().do("GET /v1/status", "")
		return resp.TLS.PeerCertificates[0]
	}
	if !shown().Equal(next) {
		t.Error("the new certificate is not served")
	}
	if err := os.WriteFile(file, nil, 0o600); err != nil || !shown().Equal(next) {
		t.Error("a damaged file took the certificate away", err)
	}
}

func TestStreamsAreSharedByUsersAndRoles(t *testing.T) {
	r := newRig(t)
	admin := r.admin()
	open := func(user string, role cluster.Role) (n int64) {
		for range 3 { // tokens
			c := r.as(nil).bearer(admin.token(fmt.Sprintf(`{"user": %q, "role": %q}`, user, role)))
			for {
				resp := must(c.open("GET /v1/events", ""))
				t.Cleanup(func() { resp.Body.Close() })
				if resp.StatusCode != 200 {
					break
				}
				n++
			}
		}
		return n
	}
	each := limittest.Value(t, "open REST streams of a user")
	if n := open("viewer", cluster.RoleViewer); n != each {
		t.Errorf("a user with three tokens has %d streams", n)
	}
	open("operator", cluster.RoleViewer)
	if n := open("admin", cluster.RoleViewer); n != 0 {
		t.Errorf("viewers have %d streams beyond their share", n)
	}
	if n := open("admin", cluster.RoleAdmin); n != each {
		t.Errorf("the admin is left %d streams", n)
	}
}

func TestLimits(t *testing.T) {
	refused := func(resp *http.Response) error {
		if resp.StatusCode >= 300 {
			return errors.New(resp.Status)
		}
		return nil
	}
	limittest.Try(t, "JSON body of a REST request", func(t *testing.T, n int64) error {
		resp, _ := newRig(t).admin().do("POST /v1/tokens", "{}"+strings.Repeat(" ", int(n)-2))
		return refused(resp)
	})
	limittest.Try(t, "open REST streams", func(t *testing.T, n int64) (err error) {
		r := newRig(t)
		var c client
		for i := int64(0); i < n && err == nil; i++ {
			if user := fmt.Sprint("admin", i/10); i%10 == 0 {
				c = r.as(nil).bearer(r.admin().token(fmt.Sprintf(`{"user": %q}`, user)))
			}
			resp := must(c.open("GET /v1/events", ""))
			defer resp.Body.Close()
			err = refused(resp)
		}
		return err
	})
}
