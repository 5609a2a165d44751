package imageserver

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// fails checks an error's code and text.
func fails(t *testing.T, err error, code cli.Code, words ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want %s %q", code, words)
	}
	for _, w := range append(words, "") {
		if e := cli.AsError(err); e.Code != code || !strings.Contains(e.Error(), w) {
			t.Fatalf("%s: %v; want %s and %q", e.Code, err, code, w)
		}
	}
}

// site is a server on loopback. Its options connect to it whatever host is named.
type site struct {
	*httptest.Server
	t       *testing.T
	options Options
	cache   string

	mu       sync.Mutex
	handler  http.Handler
	requests []*http.Request
}

func newSite(t *testing.T, h http.Handler) *site { return startSite(t, h, (*httptest.Server).Start) }

// newTLSSite has a certificate for example.com and the names below it.
func newTLSSite(t *testing.T, h http.Handler) *site {
	return startSite(t, h, (*httptest.Server).StartTLS)
}

// loginVariables lead to the user's own logins, which tests must not read.
var loginVariables = []string{"HOME", "DOCKER_CONFIG", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR", "REGISTRY_AUTH_FILE"}

func startSite(t *testing.T, h http.Handler, start func(*httptest.Server)) *site {
	for _, name := range loginVariables {
		t.Setenv(name, t.TempDir())
	}
	s := &site{t: t, handler: h, cache: t.TempDir()}
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.requests = append(s.requests, r.Clone(context.Background()))
		h := s.handler
		s.mu.Unlock()
		h.ServeHTTP(w, r)
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	start(s.Server)
	t.Cleanup(s.Close)
	transport := s.Client().Transport.(*http.Transport)
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, s.Listener.Addr().String())
	}
	s.options = Options{Stall: time.Minute, Limit: 1 << 30, transport: transport, pause: time.Millisecond}
	return s
}

// intercept answers the requests whose path contains part. n counts them from 0.
func (s *site) intercept(part string, f func(n int, w http.ResponseWriter, r *http.Request, next http.Handler)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, count := s.handler, 0
	s.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.URL.Path, part) {
			next.ServeHTTP(w, r)
			return
		}
		s.mu.Lock()
		n := count
		count++
		s.mu.Unlock()
		f(n, w, r, next)
	})
}

// seen returns a header of each request whose path contains part.
func (s *site) seen(part, header string) (values []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests {
		if strings.Contains(r.URL.Path, part) {
			values = append(values, r.Header.Get(header))
		}
	}
	return values
}

func (s *site) source(text string) Source {
	return must(Parse(text, must(ParseRemotes("images="+s.URL+",ubuntu="+s.URL+"/releases,ubuntu-minimal="+s.URL+"/releases,reg=oci://"+s.Listener.Addr().String()))))
}

func (s *site) resolve(text string) (*Image, error) {
	return Resolve(s.t.Context(), s.source(text), s.options)
}

func (s *site) search(text string, words ...string) (string, error) {
	entries, err := Search(s.t.Context(), s.source(text), words, s.options)
	var sources []string
	for _, e := range entries {
		sources = append(sources, e.Source)
	}
	return strings.Join(sources, " "), err
}

// pull is one invocation. It returns the root's file or directory.
func (s *site) pull(text string) (string, error) {
	image, err := s.resolve(text)
	if err != nil {
		return "", err
	}
	d := must(image.OpenDir(s.t.Context(), s.cache, func() { s.t.Error("it waits") }))
	defer d.Close()
	var shown int64
	root, err := image.Download(s.t.Context(), d, func(have, _ int64) {
		if shown = have; have < 0 || have > image.Size() {
			s.t.Errorf("progress %d of %d", have, image.Size())
		}
	})
	if err == nil && shown != image.Size() {
		s.t.Errorf("progress ends at %d of %d", shown, image.Size())
	}
	return root, err
}

// gets checks that a pull yields a file.
func (s *site) gets(text string, want []byte) {
	s.t.Helper()
	root, err := s.pull(text)
	if err != nil {
		s.t.Fatal(err)
	}
	if got := must(os.ReadFile(root)); !bytes.Equal(got, want) {
		s.t.Fatalf("%s: %d bytes %.30q, want %d bytes %.30q", text, len(got), got, len(want), want)
	}
}

// files serves what it holds, with ranges.
type files map[string]string

func (f files) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, ok := f[r.URL.Path]
	if !ok {
		http.Error(w, strings.Repeat("<p>a long page", 10000), http.StatusNotFound)
		return
	}
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader(data))
}

const testIndex = `{"format": "index:1.0", "index": {
	"images": {"datatype": "image-downloads", "format": "products:1.0", "path": "streams/v1/com.example:released:download.json"},
	"clouds": {"datatype": "image-ids", "path": "streams/v1/absent.json"}}}`

const productsPath = "/streams/v1/com.example:released:download.json"

// streams is a server with these products.
func streams(products string) files {
	return files{"/" + streamIndex: testIndex, productsPath: `{"content_id": "images", "products": {` + products + `}}`}
}

func itemOf(kind, path, data string) string {
	return fmt.Sprintf(`%q: {"ftype": %[1]q, "path": %q, "size": %d, "sha256": "%x"}`, kind, path, len(data), sha256.Sum256([]byte(data)))
}

// single is a server with the one image "one".
func single(item string) files {
	return streams(`"p": {"aliases": "one", "arch": "amd64", "versions": {"20260101": {"items": {` + item + `}}}}`)
}

// cutAfter breaks the connection after n bytes of the body.
type cutAfter struct {
	http.ResponseWriter
	n     int
	first func() // if not nil, it is called before that
}

func (c *cutAfter) Write(p []byte) (int, error) {
	if len(p) <= c.n {
		c.n -= len(p)
		return c.ResponseWriter.Write(p)
	}
	_, _ = c.ResponseWriter.Write(p[:c.n])
	c.ResponseWriter.(http.Flusher).Flush()
	if c.first != nil {
		c.first()
	}
	panic(http.ErrAbortHandler)
}
