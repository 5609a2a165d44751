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
)

var (
	chosen   = flag.String("services", "redis,nginx", "services to migrate under load, or all")
	release  = flag.String("release", "debian-12", "to take them from")
	prebuilt = flag.String("template", "", "a tar that has the services, in place of template build")
	churn    = flag.Int("churn", 2, "per cent of the 500 moves under constant forking and the 100 moves under wrk")
)

// build makes a template with the services, and from it a server and a client in which none of them runs.
func build(t *testing.T, all []service) (server, client *guest) {
	packages, disable := "curl,wrk", ""
	for _, s := range all {
		packages = strings.TrimSuffix(packages+","+s.packages, ",")
	}
	for _, s := range services {
		disable += "rm -f /etc/systemd/system/multi-user.target.wants/" + s.unit + ".service\n"
	}
	if *prebuilt != "" {
		must(t, "template", "import", "corpus", *prebuilt)
	} else {
		must(t, "template", "build", *release, "--name", "corpus", "--include", packages)
	}
	// The boot pauses before the services: two want port 80, and BIND would look for the root servers.
	args := []string{"--ram", "2G", "--cpus", "2", "--diskspace", "4G", "--init", "/sbin/init --unit=basic.target"}
	for _, s := range all {
		if arg := createArgs[s.name]; arg != "" && !slices.Contains(args, arg) {
			args = append(args, arg)
		}
	}
	server, client = create(t, "corpus", "n1", args...), create(t, "corpus", "n3", args...)
	for _, g := range []*guest{server, client} {
		g.booted(t)
		g.sh(t, disable+"systemctl daemon-reload; systemctl start multi-user.target ssh; systemctl stop ssh")
	}
	for _, file := range []string{"/etc/machine-id", "/etc/ssh/ssh_host_ed25519_key.pub"} {
		if server.sh(t, "cat "+file) == client.sh(t, "cat "+file) {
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
	g.sh(t, "cd "+dir+"; for i in $(seq 30); do bash -e request && break; sleep 1; done") // it may still be starting
	// A migration waits only 5 s for an ssh login to end. Beside the other loads the client would take longer to compute its keys.
	nice := "10"
	if s.name == "openssh" {
		nice = "0"
	}
	g.sh(t, "cd "+dir+"; : >runs; : >errors; systemd-run --nice "+nice+" -u load-"+s.name+` --same-dir sh -c \
		'while :; do bash -e request >/dev/null 2>last || { echo failed:; cat last; } >>errors; echo >>runs; done'`)
}

// progress waits until every load has begun and ended another request.
func (g *guest) progress(t *testing.T) {
	g.sh(t, "for d in /run/load/*; do wc -l <$d/runs >$d/before; done")
	g.until(t, "sleep 1; for d in /run/load/*; do test $(wc -l <$d/runs) -gt $(($(cat $d/before) + 1)) || { echo $d hangs >&2; false; }; done")
}

// All chosen services run in one guest, and move together.
func TestCorpus(t *testing.T) {
	names := strings.Split(*chosen, ",")
	all := slices.DeleteFunc(slices.Clone(services), func(s service) bool { return *chosen != "all" && !slices.Contains(names, s.name) })
	if len(all) < len(names) {
		t.Fatalf("-services %s names one that services_test.go does not have", *chosen)
	}
	server, client := build(t, all)
	invocation := func(s service) string { return server.sh(t, "systemctl show -P InvocationID "+s.unit) }
	started := map[string]string{}
	for _, s := range all {
		if s.name == "go" {
			server.installServer(t)
		}
		server.sh(t, s.setup+"\nsystemctl start "+s.unit)
		started[s.name] = invocation(s)
	}
	for _, s := range all {
		client.load(t, server.ip, s)
	}
	for range 4 {
		t.Log("downtime", server.migrate(t))
		client.progress(t)
	}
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
	if slices.Contains(names, "nginx") {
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
