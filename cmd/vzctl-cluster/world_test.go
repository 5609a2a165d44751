//go:build failpoints

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime/multipart"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/e2e/sim"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
)

// world is a simulated cluster with real masters and agents, used through the command line and the REST API.
type world struct {
	*sim.World
	t    *testing.T
	home string
	web  *http.Client
}

// inWorld runs a test in virtual time. Each node has 8 GiB.
func inWorld(t *testing.T, top sim.Topology, test func(*world)) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	dir, err := os.MkdirTemp("/dev/shm", "vzsim")
	if err != nil {
		dir = t.TempDir()
	}
	defer os.RemoveAll(dir)
	top.Web, top.Replicas, top.Shared = true, true, true
	synctest.Test(t, func(t *testing.T) {
		w := &world{World: sim.New(t, dir, top), t: t, home: dir}
		defer time.Sleep(time.Minute) // page stores unmap their memory in the background
		defer w.Close()
		key, chain := identitytest.User("admin").Split()
		ca := []byte(identitytest.Authority().Certificate)
		stored, err := cli.Context{Name: "admin", ClusterID: "c1", Masters: w.Masters()}.WithIdentity([]byte(key+chain), ca)
		w.must(err)
		contexts, err := w.invocation().Contexts()
		w.must(err)
		_, err = contexts.Save(stored, true)
		w.must(err)
		pair, err := tls.X509KeyPair([]byte(chain), []byte(key))
		w.must(err)
		conf := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
		conf.RootCAs.AppendCertsFromPEM(ca)
		w.web = &http.Client{Transport: &http.Transport{DialContext: w.Connect, TLSClientConfig: conf, DisableKeepAlives: true}}
		w.do("settle")
		test(w)
		w.checkDiagnostics()
		w.must(w.Finish())
	})
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) do(line string) {
	w.t.Helper()
	w.must(w.Do(line))
}

func (w *world) invocation() *app.Invocation {
	out := &transcript{}
	return &app.Invocation{In: strings.NewReader(""), Out: out, Err: out, Now: time.Now, Dial: w.Dial,
		Env: func(k string) string { return map[string]string{"HOME": w.home}[k] }}
}

// transcript takes both stdout and stderr.
type transcript struct {
	mu   sync.Mutex
	text []byte
}

func (t *transcript) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	return len(b), nil
}

// within runs a command, and interrupts it after a while.
func (w *world) within(limit time.Duration, line string) (exit int, out string) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer time.AfterFunc(limit, cancel).Stop()
	a := w.invocation()
	return run(ctx, a, strings.Fields(line)), string(a.Out.(*transcript).text)
}

// want runs a command, which must exit so and print each of the texts.
func (w *world) want(exit int, line string, texts ...string) string {
	w.t.Helper()
	got, out := w.within(10*time.Minute, line)
	if got != exit || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		w.t.Fatalf("%s: exit code %d, want %d and %q:\n%s", line, got, exit, texts, out)
	}
	return out
}

// create makes and starts containers, each given by its name and flags.
func (w *world) create(each ...string) {
	w.t.Helper()
	for _, one := range each {
		w.want(0, "create --ostemplate t --cpus 0.1 --diskspace 1G --start "+one)
		w.ByHand(strings.Fields(one)[0])
	}
}

func (w *world) rest(request, key string, body map[string]any) (status int, answer map[string]any) {
	w.t.Helper()
	verb, path, _ := strings.Cut(request, " ")
	raw, err := json.Marshal(body)
	w.must(err)
	if verb == http.MethodDelete {
		raw, path = nil, path+"?"
		for name, value := range body {
			path += fmt.Sprintf("%s=%v&", name, value)
		}
	}
	media := "application/json"
	if path == "/v1/imports" {
		var b bytes.Buffer
		form := multipart.NewWriter(&b)
		w.must(errors.Join(form.WriteField("options", string(raw)), form.WriteField("file", w.root()), form.Close()))
		raw, media = b.Bytes(), form.FormDataContentType()
	}
	req, err := http.NewRequest(verb, "https://m1"+sim.WebPort+path, bytes.NewReader(raw))
	w.must(err)
	req.Header.Set("Content-Type", media)
	req.Header.Set("Idempotency-Key", key)
	resp, err := w.web.Do(req)
	w.must(err)
	defer resp.Body.Close()
	raw, err = io.ReadAll(resp.Body)
	w.must(err)
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") { // its last event has the result
		if bytes.Contains(raw, []byte("event: error")) {
			resp.StatusCode = http.StatusConflict
		}
		raw = raw[bytes.LastIndex(raw, []byte("data: "))+len("data: "):]
	}
	w.must(json.Unmarshal(raw, &answer))
	return resp.StatusCode, answer
}

func (w *world) record(name string) cluster.Container {
	c, _ := w.Records().FindContainer(name)
	return c
}

// are checks where containers are, as in "a:running@n1".
func (w *world) are(want string) {
	w.t.Helper()
	var got []string
	for one := range strings.FieldsSeq(want) {
		name, _, _ := strings.Cut(one, ":")
		got = append(got, fmt.Sprintf("%s:%s@%s", name, w.record(name).State, w.record(name).Node))
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("containers: %v, want %s", got, want)
	}
}
