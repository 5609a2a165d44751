package guests

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

var (
	chosen   = flag.String("services", "redis,nginx", "services to migrate under load, or their group")
	release  = flag.String("release", "debian-12", "to take them from")
	prebuilt = flag.String("template", "", "a tar that has the services, in place of template build")
	churn    = flag.Int("churn", 2, "per cent of the 500 moves under constant forking and the 100 moves under wrk")
	moves    = flag.Int("moves", 4, "how often the services are migrated")
)

func packagesOf(all []service) string {
	packages := []string{"curl", "wrk"}
	for _, s := range all {
		packages = append(packages, strings.FieldsFunc(s.packages, func(r rune) bool { return r == ',' })...)
	}
	return strings.Join(packages, ",")
}

// template has the group's services. It is cached.
func (g group) template() template {
	return template{"corpus-" + g.name, g.suite, systemdPackages + "," + packagesOf(g.services)}
}

// choose returns the services of -services, and a template that has them.
func choose(t *testing.T) (all []service, template string) {
	names := strings.Split(*chosen, ",")
	for _, g := range groups {
		if g.name == *chosen {
			return g.services, g.template().use(t)
		}
		all = append(all, slices.DeleteFunc(slices.Clone(g.services), func(s service) bool { return !slices.Contains(names, s.name) })...)
	}
	switch {
	case len(all) < len(names):
		t.Fatalf("-services %s is no group, and names an unknown service", *chosen)
	case *prebuilt != "":
		must(t, "template", "import", "corpus", *prebuilt)
	default:
		must(t, "template", "build", *release, "--name", "corpus", "--include", packagesOf(all))
	}
	return all, "corpus"
}

// createIdle starts a guest in which none of the template's services runs.
func createIdle(t *testing.T, template, node string, args ...string) *guest {
	// The boot pauses before the services: several want the same port, or would look for servers on the Internet.
	g := create(t, template, node, append([]string{"--ram", "3G", "--cpus", "2", "--diskspace", "4G", "--init", "/sbin/init --unit=basic.target"}, args...)...)
	g.until(t, "systemctl is-system-running --wait | grep -E 'running|degraded'")
	g.sh(t, `find /etc/systemd/system/multi-user.target.wants -type l ! -name cron.service -delete; systemctl stop '*.path' timers.target; systemctl stop '*.timer'
		systemctl daemon-reload; systemctl start multi-user.target ssh; systemctl stop ssh`)
	return g
}

// build makes a server on an image, and its client.
func build(t *testing.T, template string, all []service) (server, client *guest) {
	var args []string
	for _, s := range all {
		if arg := createArgs[s.name]; arg != "" {
			args = append(args, arg)
		}
	}
	client = createIdle(t, template, "n3", args...)
	if slices.ContainsFunc(all, func(s service) bool { return s.name == "dovecot" }) {
		mail := t.TempDir()
		harness.Check(t, os.Chmod(mail, 0o777))
		args = append(args, "--bind="+mail+":/mail,shared")
	}
	server = createIdle(t, template, "n1", append(args, "--layout=image")...)
	for _, file := range []string{"/etc/machine-id", "/etc/ssh/ssh_host_ed25519_key.pub"} {
		if template == "corpus" && *prebuilt == "" && server.sh(t, "cat "+file) == client.sh(t, "cat "+file) {
			t.Errorf("two containers have the same %s", file)
		}
	}
	return server, client
}

// installServer builds the Go server, and puts it into the guest.
func (g *guest) installServer(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server")
	cmd := exec.Command("go", "build", "-o", path, "./testdata")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	program, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	if r, err := c.CLIInput(t.Context(), program, "exec", g.name, "--", "sh", "-c", "cat >/server && chmod +x /server"); err != nil || r.Code != 0 {
		t.Fatalf("%+v, %v", r, err)
	}
}

// load repeats a service's request until the units load-* are stopped.
func (g *guest) load(t *testing.T, ip string, s service) {
	dir := "/run/load/" + s.name
	must(t, "exec", g.name, "--", "sh", "-c", `mkdir -p $0; printf 'IP=%s\n%s\n' "$1" "$2" >$0/request`, dir, ip, s.request)
	g.sh(t, "IP="+ip+"\n"+clientSetup[s.name])
	const first = "for i in $(seq 30); do bash -e request >last 2>&1 && exit; test $SECONDS -lt 90 || break; sleep 1; done; cat last >&2; false" // it may still be starting
	if _, err := c.Must(t.Context(), "exec", g.name, "--", "bash", "-c", "cd "+dir+"; "+first); err != nil {
		t.Errorf("%s does not answer before any move: %v", s.name, err)
	}
	// A migration waits only 5 s for an ssh login to end. Beside the other loads the client would take longer to compute its keys.
	nice := "10"
	if s.name == "openssh" {
		nice = "0"
	}
	g.sh(t, "cd "+dir+"; : >runs; : >errors; systemd-run --nice "+nice+" -u load-"+s.name+` --same-dir sh -c \
		'while :; do bash -e request >said 2>last || { echo failed:; cat last; tail -c 300 said; } >>errors; echo >>runs; sleep 0.05; done'`)
}

// progress waits until every load has begun and ended another request.
func (g *guest) progress(t *testing.T) {
	g.sh(t, "for d in /run/load/*; do wc -l <$d/runs >$d/before; done")
	g.until(t, "sleep 1; for d in /run/load/*; do test $(wc -l <$d/runs) -gt $(($(cat $d/before) + 1)) || { echo $d hangs >&2; false; }; done")
}

// All chosen services run in one guest, and move together.
func TestCorpus(t *testing.T) {
	all, template := choose(t)
	server, client := build(t, template, all)
	invocation := func(s service) string { return server.sh(t, "systemctl show -P InvocationID "+s.unit) }
	started := map[string]string{}
	for _, s := range all {
		if s.name == "go" {
			server.installServer(t)
		}
		if _, err := c.Must(t.Context(), "exec", server.name, "--", "sh", "-ec", s.setup+"\nsystemctl start "+s.unit); err != nil {
			t.Errorf("%s does not start: %v\n%s", s.name, err, server.sh(t, "journalctl -n 10 -u "+s.unit))
		}
		started[s.name] = invocation(s)
	}
	for _, s := range all {
		client.load(t, server.ip, s)
	}
	if t.Failed() {
		t.FailNow()
	}
	for range *moves {
		t.Log("downtime", server.migrate(t))
		client.progress(t)
	}
	fmt.Printf("%d of %d moves have used twins\n", server.twinned, *moves)
	const row = "%-11s %-7s %s\n"
	table := fmt.Sprintf(row, "SERVICE", "RESULT", "CLIENT RUNS")
	for _, s := range all {
		result := "ok"
		if failures := client.sh(t, "head /run/load/"+s.name+"/errors"); failures != "" || invocation(s) != started[s.name] {
			result = "FAILED"
			t.Errorf("%s: %s\n%s", s.name, failures, server.sh(t, "journalctl -n 10 -u "+s.unit))
		}
		table += fmt.Sprintf(row, s.name, result, client.sh(t, "wc -l </run/load/"+s.name+"/runs"))
	}
	fmt.Print(table)
	client.sh(t, "systemctl stop 'load-*'")
	if started["nginx"] != "" {
		t.Run("wrk", func(t *testing.T) { underWrk(t, server, client) })
	}
}

func underWrk(t *testing.T, server, client *guest) {
	server.sh(t, "sed -i 's/access_log .*/access_log off;/' /etc/nginx/nginx.conf; systemctl restart nginx")
	client.sh(t, "systemd-run -u wrk -p KillSignal=SIGINT -p StandardOutput=file:/run/wrk wrk -t1 -c16 -d2h --timeout 20s -H 'Connection: close' http://"+server.ip)
	defer func() {
		report := client.sh(t, "systemctl stop wrk; cat /run/wrk")
		if t.Log(report); strings.Contains(report, "errors") || strings.Contains(report, "Non-2xx") || !regexp.MustCompile(`\d\d\d requests`).MatchString(report) {
			t.Error("wrk saw errors, or hardly ran")
		}
	}()
	for range *churn {
		server.migrate(t)
	}
}

func TestConstantForking(t *testing.T) {
	g := create(t, "busybox", "n1")
	g.sh(t, `setsid sh -c 'while test "$(/bin/echo in | /usr/bin/tr in IN | /bin/cat)" = IN; do : >/alive; done' </dev/null >/dev/null 2>&1 &`)
	var longest time.Duration
	for range 5 * *churn {
		longest = max(longest, g.migrate(t))
		g.sh(t, "rm -f /alive; timeout 60 sh -c 'until test -e /alive; do usleep 5000; done'")
	}
	t.Logf("%d moves, longest downtime %v", 5**churn, longest)
}
