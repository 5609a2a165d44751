package pull

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	publicAddress = "10.77.8.1"
	dbPassword    = "correct horse"
	debianPath    = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// visitors ask the web application from outside of the cluster. None repeats a request.
type visitors struct {
	address string
	client  *http.Client
	mu      sync.Mutex
	ids     []int // of the rows that the answers name
	failed  []error
}

func newVisitors(c *harness.Cluster, address string) *visitors {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Lab.DialFrom(ctx, lab.ClientHost, addr)
	}
	return &visitors{address: address, client: &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

func (v *visitors) get() error {
	r, err := v.client.Get("http://" + v.address + "/visit")
	if err != nil {
		return err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	id, err := strconv.Atoi(strings.TrimSpace(string(body)))
	if err == nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.ids = append(v.ids, id)
	}
	return err
}

func (v *visitors) served() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.ids)
}

// load keeps four of them busy until stop is called.
func (v *visitors) load(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for harness.Pause(ctx, 10*time.Millisecond) == nil {
				if err := v.get(); err != nil {
					v.mu.Lock()
					v.failed = append(v.failed, fmt.Errorf("%s: %w", time.Now().Format(time.StampMilli), err))
					v.mu.Unlock()
				}
			}
		})
	}
	return func() { cancel(); all.Wait() }
}

// follow runs 'logs -f', and returns what reads its output and errors so far.
func (s *shell) follow(name string) func() string {
	out := must(os.Create(s.TempDir() + "/log"))
	cmd := s.command("logs", "-f", name)
	cmd.Stdout, cmd.Stderr = out, out
	check(cmd.Start())
	s.Cleanup(func() { _ = cmd.Wait(); out.Close() }) // the test's end kills it
	return func() string { return string(must(os.ReadFile(out.Name()))) }
}

func (s *shell) await(what string, f func() error) {
	s.Helper()
	harness.Check(s, harness.Poll(s.Context(), what, 40*time.Second, f))
}

// awaitText waits until what read returns matches a pattern.
func (s *shell) awaitText(want string, read func() string) {
	s.Helper()
	s.await(want, func() error {
		if text := read(); !regexp.MustCompile("(?s)" + want).MatchString(text) {
			return fmt.Errorf("it ends with %q", text[max(len(text)-2000, 0):])
		}
		return nil
	})
}

func (s *shell) awaitLog(name, want string) {
	s.Helper()
	s.awaitText(want, func() string { return s.c.Run(s, s.Context(), "logs", name) })
}

func (s *shell) record(name string) cluster.Container { return must(s.c.Container(s.Context(), name)) }

// testService runs a web application and its database, and evacuates both hosts under load.
func testService(p publisher) {
	debian := base("debian-postgres")
	postgres := func(release string) string {
		return p.push("library/postgres:15", imageOf("amd64", v1.Config{
			Entrypoint: []string{"docker-entrypoint.sh"}, Cmd: []string{"postgres"}, StopSignal: "SIGINT", Volumes: map[string]struct{}{"/var/lib/postgresql/data": {}},
			Env: []string{"PATH=" + debianPath + ":/usr/lib/postgresql/15/bin", "PGDATA=/var/lib/postgresql/data", "RELEASE=" + release},
		}, debian, files(map[string]string{"usr/local/bin/docker-entrypoint.sh": testdata("postgres-entrypoint.sh"), "var/lib/postgresql/data/": ""})))
	}
	web := p.push("shop/web:1", imageOf("amd64", v1.Config{
		Entrypoint: []string{"/entrypoint.sh"}, Cmd: []string{"perl", "server.pl"}, User: "www-data", WorkingDir: "/srv",
		Env: []string{"PATH=" + debianPath, "PGUSER=postgres"},
	}, debian, files(map[string]string{"entrypoint.sh": testdata("web-entrypoint.sh"), "srv/server.pl": testdata("server.pl"), "srv/release": "1"})))

	p.run(0, "", "network", "create", "shop", "--driver", "vxlan", "--subnet", "10.213.0.0/24", "--nat", "--nat-address", publicAddress)
	p.run(0, "", "security-group", "create", "web", "--rule", "in tcp 80")
	p.run(0, "", "security-group", "create", "db", "--rule", "in tcp 5432 from web", "--rule", "out none")
	p.run(0, "", "security-group", "set", "web", "--rule", "out tcp 5432 to db")
	p.env = append(p.env, "POSTGRES_PASSWORD="+dbPassword)
	p.run(0, "template postgres-15 was pulled.*runs on n1", "create", "db", "--image", postgres("1"), "--env", "POSTGRES_PASSWORD", "--on", "n1",
		"--volume", "data,mp=/var/lib/postgresql/data,size=1G", "--network", "shop", "--ipadd", "auto", "--security-group", "db", "--start")
	p.awaitLog("db", "ready to accept connections")
	dbHost := cluster.AddrOf(p.record("db").Spec.Net.Addresses[0]).String()
	p.run(0, "runs on n2", "create", "web", "--image", web, "--env", "DB_HOST=db", "--env", "DB_PASSWORD="+dbPassword, "--on", "n2",
		"--network", "shop", "--ipadd", "auto", "--security-group", "web", "--start")
	p.run(0, "", "network", "forward", "add", "shop", "80", "web")
	log, v := p.follow("web"), newVisitors(p.c, publicAddress)
	p.awaitText("release 1 starts", log)
	p.await("the web application", v.get)

	boots := func() (ids []string) {
		for _, name := range []string{"db", "web"} {
			ids = append(ids, p.c.Run(p, p.Context(), "exec", name, "cat /proc/sys/kernel/random/boot_id"))
		}
		return ids
	}
	busy := func() {
		want := v.served() + 200
		p.await("requests", func() error {
			if n := v.served(); n < want {
				return fmt.Errorf("%d of %d", n, want)
			}
			return nil
		})
	}
	before, stop := boots(), v.load(p.Context())
	defer stop()
	for _, node := range []string{"n1", "n2"} {
		busy()
		p.run(0, "", "evacuate", node)
		if p.record("db").Node == node || p.record("web").Node == node {
			p.Fatalf("%s is not empty", node)
		}
		busy()
		p.run(0, "", "restore", node)
	}
	busy()
	stop()
	p.Logf("%d requests were answered, and %d failed", len(v.ids), len(v.failed))
	if after := boots(); len(v.failed) > 0 || !slices.Equal(before, after) {
		p.Fatalf("boots %v, then %v; failed: %v", before, after, v.failed)
	}
	rows := fmt.Sprintf("^%d\\|%[1]d\n$", len(v.ids))
	count := []string{"exec", "db", "psql -U postgres -Atc 'select count(*), max(id) from hits'"}
	p.run(0, rows, count...)

	p.awaitText(fmt.Sprintf("hit %d\n", len(v.ids)), log)
	for how, read := range map[string]func() string{"followed": log, "saved": func() string { return p.c.Run(p, p.Context(), "logs", "web", "--tail", "1M") }} {
		_, text, _ := strings.Cut(read(), "release 1 starts\n")
		var logged []int
		for line := range strings.Lines(text) {
			logged = append(logged, must(strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(line, "hit ")))))
		}
		if !slices.Equal(slices.Sorted(slices.Values(logged)), slices.Sorted(slices.Values(v.ids))) {
			p.Errorf("the %s log has %d lines for %d requests", how, len(logged), len(v.ids))
		}
	}

	// Nobody else gets in, also after the moves. With the group the same container does.
	p.run(0, "", "create", "stranger", "--image", web, "--network", "shop", "--ipadd", "auto", "--entrypoint", "sleep", "--start", "--", "infinity")
	p.run(2, "no response", "exec", "stranger", "pg_isready -t 2 -h db.shop.internal")
	stranger := cluster.AddrOf(p.record("stranger").Spec.Net.Addresses[0])
	p.awaitText("last: in tcp 5432 from "+stranger.String(), func() string { return p.c.Run(p, p.Context(), "show", "db") })
	p.run(0, "", "set", "stranger", "--security-group", "web")
	p.run(0, "accepting connections", "exec", "stranger", "pg_isready -t 30 -h db.shop.internal")

	// The tag moves to a newer image. The server must end by its stop signal, although clients are connected, and find its data again.
	for _, step := range []struct{ release, flag string }{{"2", "--image=" + postgres("2")}, {"1", "--undo"}} {
		starts := strings.Count(p.c.Run(p, p.Context(), "logs", "db"), "ready to accept connections")
		p.run(0, `container .*db.* and runs on n.\n$`, "rebuild", "db", step.flag)
		p.awaitLog("db", fmt.Sprintf("(ready to accept connections.*){%d}fast shutdown.*database system was shut down at.*ready to accept connections", starts))
		p.run(0, "^"+step.release+"\n$", "exec", "db", "echo $RELEASE")
		p.run(0, rows, count...)
	}
	if now := p.record("db").Spec; cluster.AddrOf(now.Net.Addresses[0]).String() != dbHost || now.Template != "postgres-15" {
		p.Errorf("after the rebuild and its undoing: %+v", now)
	}
	p.run(0, "", "restart", "web")
	p.await("the web application", v.get)
}

// destroyAll also shows the containers' output if the test has failed.
func (s *shell) destroyAll() {
	for _, ctid := range strings.Fields(s.c.Run(s, s.Context(), "list", "-a", "-1")) {
		if s.Failed() {
			s.run(0, "", "logs", ctid, "--tail", "2K")
		}
		s.run(0, "", "destroy", ctid, "--force")
	}
}

func TestApplications(t *testing.T) {
	p := newPublisher(t, harness.Suite{Lab: lab.Config{Name: "pull", Masters: 1, Nodes: 2, Unlike: true, SharedStorage: true}, Traps: "failpoints"}.Start(t))
	for _, part := range []struct {
		name string
		test func(publisher)
	}{{"service", testService}, {"settings", testSettings}, {"refusals", testRefusals}, {"rebuild", testRebuild}, {"crashes", testCrashes},
		{"cancelled", testCancelled}, {"slow undo", testSlowUndo}, {"copies", testCopies}, {"scratch", testScratch}} {
		t.Run(part.name, func(t *testing.T) {
			p := p.in(t)
			defer p.destroyAll()
			part.test(p)
		})
	}
}
