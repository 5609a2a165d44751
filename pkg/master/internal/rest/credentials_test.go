package rest_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/identity"
)

func TestAddedUserCanLogIn(t *testing.T) {
	r := newRig(t)
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	csr := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key))})
	private := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})
	certified := func(request string, body object) client {
		body["csr"] = string(csr)
		out := r.admin().want(200, request, string(must(json.Marshal(body))))
		return r.as(must(identity.Parse([]byte(string(private)+out["certificate"].(string)), []byte(out["ca"].(string)))))
	}
	first := certified("POST /v1/users", object{"name": "ci", "role": "operator"})
	if who := first.want(200, "GET /v1/session", ""); who["user"] != "ci" || who["role"] != "operator" {
		t.Errorf("the new certificate is %v", who)
	}
	certified("POST /v1/certificates", object{"name": "ci"}).want(200, "GET /v1/session", "")
	first.want(403, "GET /v1/session", "")
	if why := r.admin().want(400, "POST /v1/users", `{"name": "x", "role": "viewer", "csr": "x"}`)["detail"].(string); !strings.HasPrefix(why, "csr: ") {
		t.Errorf("a bad request is told %q", why)
	}
}

func TestJoinToken(t *testing.T) {
	admin := newRig(t).admin()
	made := admin.want(200, "POST /v1/join-tokens", `{"kind": "node", "name": "n7"}`)
	token, err := identity.ParseToken(made["token"].(string))
	if err != nil || token.ID != made["id"] {
		t.Fatalf("%v: %v", made, err)
	}
	listed := admin.want(200, "GET /v1/join-tokens", "")["items"].([]any)
	if len(listed) != 1 || strings.Contains(string(must(json.Marshal(listed))), token.Secret()) {
		t.Errorf("the list is %v", listed)
	}
	admin.want(200, "DELETE /v1/join-tokens/"+token.ID, "")
	admin.want(404, "DELETE /v1/join-tokens/"+token.ID, "")
}

func TestDownloadsOfTheCluster(t *testing.T) {
	admin := newRig(t).admin()
	for _, request := range []string{"GET /v1/dump", "POST /v1/store/snapshot"} {
		resp := must(admin.open(request, ""))
		body, err := io.ReadAll(resp.Body)
		if resp.Body.Close(); resp.StatusCode != 200 || err != nil || len(body) == 0 {
			t.Errorf("%s: %s, %d bytes, %v", request, resp.Status, len(body), err)
		}
	}
}
