package guests

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	chosen  = flag.String("services", "redis,nginx", "services to migrate under load, or all")
	release = flag.String("release", "debian-12", "to take them from")
	churn   = flag.Int("churn", 2, "per cent of the 500 moves under constant forking and the 100 moves under wrk")
)

// build makes a template with the services, and from it a server and a client in which none of them runs.
func build(t *testing.T, all []service) (server, client *guest) {
	packages, disable := "curl,wrk", ""
	for _, s := range all {
		packages, disable = packages+","+s.packages, disable+"systemctl --no-reload disable "+s.unit+" || true\n"
	}
	must(t, "template", "build", *release, "--name", "corpus", "--include", packages)
	// The boot pauses before the services: two want port 80, and BIND would look for the root servers.
	args := []string{"--ram", "1G", "--diskspace", "4G", "--init", "/sbin/init --unit=basic.target"}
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

// load repeats a request in two loops. The returned function waits for more requests, and fails the test if any has failed.
func (g *guest) load(t *testing.T, ip, request string) (check func() (requests string)) {
	must(t, "exec", g.name, "--", "sh", "-c", `printf 'IP=%s\n%s\n' "$0" "$1" >/run/request`, ip, request)
	g.until(t, "bash -e /run/request")
	g.sh(t, `cd /run; : >done; : >errors; for n in 1 2; do systemd-run -u load$n --same-dir sh -c \
		"while :; do bash -e request >/dev/null 2>last$n && echo >>done || { echo failed:; cat last$n; } >>errors; done"; done`)
	t.Cleanup(func() {
		_, _ = c.Must(context.Background(), "exec", g.name, "--", "systemctl", "stop", "load1", "load2")
	})
	return func() string {
		t.Helper()
		g.until(t, "test -s /run/errors -o $(wc -l </run/done) -gt $((3+"+g.sh(t, "wc -l </run/done")+"))")
		if failures := g.sh(t, "head /run/errors"); failures != "" {
			t.Fatal("the client saw: ", failures)
		}
		return g.sh(t, "wc -l </run/done")
	}
}

func TestCorpus(t *testing.T) {
	names := strings.Split(*chosen, ",")
	all := slices.DeleteFunc(slices.Clone(services), func(s service) bool { return *chosen != "all" && !slices.Contains(names, s.name) })
	if len(all) < len(names) {
		t.Fatalf("-services %s names one that services_test.go does not have", *chosen)
	}
	server, client := build(t, all)
	const row = "%-11s %-6s %-12s %v\n"
	table := fmt.Sprintf(row, "SERVICE", "RESULT", "CLIENT RUNS", "DOWNTIMES")
	for _, s := range all {
		var downtimes []time.Duration
		runs, result := "-", "FAILED"
		if t.Run(s.name, func(t *testing.T) {
			defer server.sh(t, "systemctl stop "+s.unit+"; systemctl reset-failed")
			server.sh(t, s.setup+"\nsystemctl start "+s.unit)
			check := client.load(t, server.ip, s.request)
			check()
			invocation := "systemctl show -P InvocationID " + s.unit
			before := server.sh(t, invocation)
			for range 4 {
				downtimes = append(downtimes, server.migrate(t).Round(time.Millisecond))
				runs = check()
			}
			if server.sh(t, invocation) != before {
				t.Error("the service was restarted")
			}
		}) {
			result = "ok"
		}
		table += fmt.Sprintf(row, s.name, result, runs, downtimes)
		if s.name == "nginx" {
			t.Run("wrk", func(t *testing.T) { underWrk(t, server, client) })
		}
	}
	fmt.Print(table)
}

func underWrk(t *testing.T, server, client *guest) {
	server.sh(t, "sed -i 's/access_log .*/access_log off;/' /etc/nginx/nginx.conf; systemctl start nginx")
	defer server.sh(t, "systemctl stop nginx")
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
