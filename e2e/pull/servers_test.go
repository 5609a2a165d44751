package pull

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

const user, password = "anna", "secret"

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func programs() string { return harness.Cache("image-servers") }

// front is a TLS server before a real one. It counts the bytes of its answers, and can hold one of them.
type front struct {
	*httptest.Server
	sent  atomic.Int64
	hold  atomic.Bool   // the next answer that reaches holdAt stays there until its client goes
	held  chan struct{} // says that one does
	trust string        // a file with the certificate
}

const holdAt = 20 << 20

func newFront(t *testing.T, h http.Handler) *front {
	f := &front{held: make(chan struct{}, 1), trust: filepath.Join(t.TempDir(), "ca.pem")}
	f.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(&metered{w, r, f, 0}, r) }))
	t.Cleanup(f.Close)
	check(os.WriteFile(f.trust, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.Certificate().Raw}), 0o600))
	return f
}

type metered struct {
	http.ResponseWriter
	request *http.Request
	front   *front
	n       int
}

func (m *metered) Write(p []byte) (int, error) {
	if m.n += len(p); m.n > holdAt && m.front.hold.Swap(false) {
		m.front.held <- struct{}{}
		<-m.request.Context().Done()
		return 0, m.request.Context().Err()
	}
	m.front.sent.Add(int64(len(p)))
	return m.ResponseWriter.Write(p)
}

// streamsTree publishes roots in both forms of incus-simplestreams. Of the builds of debian/13, big is the newest for amd64.
func streamsTree(t *testing.T, big, small string) string {
	dir := t.TempDir()
	cmd := exec.Command("bash", "-ec", `
		meta() { printf 'architecture: %s\ncreation_date: %s\nproperties: {os: %s, release: "%s", variant: default, architecture: %s, description: x}\n' \
			"$1" "$2" "$3" "$4" "$1" >metadata.yaml; tar cJf meta.tar.xz metadata.yaml; }
		mkdir tree rootfs
		add() { (cd tree && "$0" add "$@"); }
		tar2sqfs -q -c lz4 big.squashfs <"$1"
		tar2sqfs -q root.squashfs <"$2"
		tar xf "$2" -C rootfs
		meta amd64 1767000000 debian 13; add ../meta.tar.xz ../root.squashfs --alias debian/trixie
		meta amd64 1767100000 debian 13; add ../meta.tar.xz ../big.squashfs
		meta arm64 1767200000 debian 13; add ../meta.tar.xz ../root.squashfs
		meta x86_64 1767000000 busybox squashfs; add ../meta.tar.xz ../root.squashfs
		meta x86_64 1767000000 busybox unified; tar czf unified.tar.gz metadata.yaml rootfs; add ../unified.tar.gz`,
		filepath.Join(programs(), "incus-simplestreams"), big, small)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s\nrun scripts/image-servers.sh", err, out)
	}
	return filepath.Join(dir, "tree")
}

// startRegistry runs docker-registry with passwords, or with tokens that its front issues.
func startRegistry(t *testing.T, tokens bool) *front {
	dir, mux := t.TempDir(), http.NewServeMux()
	f := newFront(t, mux)
	auth := fmt.Sprintf("htpasswd: {realm: test, path: %s/secret}", dir)
	secret := append([]byte(user+":"), must(bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost))...)
	if tokens {
		key := must(rsa.GenerateKey(rand.Reader, 2048))
		self := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
		cert := must(x509.CreateCertificate(rand.Reader, self, self, key.Public(), key))
		auth = fmt.Sprintf("token: {realm: %q, service: test, issuer: test, rootcertbundle: %s/secret}", f.URL+"/token", dir)
		secret = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
		mux.Handle("/token", issuer{key, cert})
	}
	socket := filepath.Join(dir, "socket")
	config := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %s/data}}\nhttp: {net: unix, addr: %s, relativeurls: true}\nauth: {%s}\n", dir, socket, auth)
	check(os.WriteFile(dir+"/secret", secret, 0o600))
	check(os.WriteFile(dir+"/config.yml", []byte(config), 0o600))
	cmd := exec.Command(filepath.Join(programs(), "docker-registry"), "serve", dir+"/config.yml")
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; run scripts/image-servers.sh", err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	check(harness.Poll(t.Context(), "the registry", time.Minute, func() error { _, err := os.Stat(socket); return err }))
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "localhost"})
	proxy.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }}
	mux.Handle("/v2/", proxy)
	return f
}

// issuer grants the user whatever is asked for.
type issuer struct {
	key  *rsa.PrivateKey
	cert []byte
}

func (i issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	type object = map[string]any
	access := []object{}
	if u, p, _ := r.BasicAuth(); u == user && p == password {
		for _, scope := range r.URL.Query()["scope"] {
			parts := strings.Split(scope, ":")
			access = append(access, object{"type": parts[0], "name": parts[1], "actions": strings.Split(parts[2], ",")})
		}
	}
	encode := base64.RawURLEncoding.EncodeToString
	text := encode(must(json.Marshal(object{"typ": "JWT", "alg": "RS256", "x5c": [][]byte{i.cert}}))) + "." +
		encode(must(json.Marshal(object{"iss": "test", "aud": "test", "exp": time.Now().Add(time.Hour).Unix(), "access": access})))
	sum := sha256.Sum256([]byte(text))
	fmt.Fprintf(w, `{"token": "%s.%s"}`, text, encode(must(rsa.SignPKCS1v15(nil, i.key, crypto.SHA256, sum[:]))))
}
