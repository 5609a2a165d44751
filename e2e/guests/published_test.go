package guests

import (
	"bufio"
	"cmp"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

var allPublished = flag.Bool("published", false, "run every row of TestPublished, not only the sample")

// A template is one of scripts/deps.sh, or with a suite one that is built when a test first needs it. Those have iproute2, procps and busybox too.
type template struct{ name, suite, packages string }

const systemdPackages = "systemd,systemd-sysv,libpam-systemd,dbus,cron,openssh-server"

var (
	busybox  = template{name: "busybox"}
	debian12 = template{name: "debian-12-systemd"}
	debian13 = template{name: "debian-13-systemd"}
	sysvinit = template{"debian-13-sysvinit", "trixie", "sysvinit-core,cron,openssh-server,ifupdown"}
)

var imported = append([]string{busybox.name}, releases...)

// use returns the name of the template, which the cluster then has.
func (tpl template) use(t *testing.T) string {
	t.Helper()
	if slices.Contains(imported, tpl.name) {
		return tpl.name
	}
	if tpl.suite != "" {
		if out, err := exec.CommandContext(t.Context(), "../../scripts/template-published.sh", tpl.name, tpl.suite, tpl.packages).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	must(t, "template", "import", tpl.name, filepath.Join(harness.TemplateDir(), tpl.name+".tar"))
	imported = append(imported, tpl.name)
	return tpl.name
}

// A published guest is a row of TestPublished. Its strings are shell scripts for the guest.
type published struct {
	name     string
	template template
	sample   bool     // make test runs it
	args     []string // for create
	prepare  string   // makes it like the published image; the guest is restarted afterwards
	init     string   // its --init from that restart on
	up       string   // succeeds once the boot is over; by default that is systemd's word, and no unit may have failed
	network  string   // restarts its network service
	works    string   // must succeed before and after each move
	leased   bool     // its address, gateway and name server come from a DHCP server
	servers  string   // prints the name servers of a lease; by default those of the resolver
	halted   string   // is on the console after a clean stop; by default systemd's words
	// stopsEarly: it is stopped once more, right after a start.
	stopsEarly bool
	// thorough: an ssh session stays open too, and a third move is a post-copy.
	thorough bool
}

const (
	gateway    = "10.77.0.1"
	nameServer = "10.77.0.53"
)

// Each guest boots, restarts its network service, keeps its network, migrates there and back under a connection, and stops cleanly.
func TestPublished(t *testing.T) {
	for _, p := range slices.Concat(initSystems, networkManagers) {
		if p.sample || *allPublished {
			t.Run(p.name, p.run)
		}
	}
}

func (p published) run(t *testing.T) {
	var g *guest
	if p.leased {
		serveDHCP(t)
		g = createWith(t, p.template.use(t), "n1", "dhcp", p.args...)
	} else {
		g = create(t, p.template.use(t), "n1", append([]string{"--gateway", gateway, "--nameserver", nameServer}, p.args...)...)
	}
	defer func() {
		if t.Failed() {
			r, _ := c.CLI(t.Context(), "console", g.name)
			t.Log("console:\n", r.Stdout)
		}
	}()
	if p.prepare != "" {
		if strings.Contains(p.template.packages+p.template.name, "systemd") {
			g.until(t, "systemctl is-system-running --wait | grep -E 'running|degraded'")
		}
		g.sh(t, p.prepare)
	}
	if p.init != "" {
		must(t, "set", g.name, "--init", p.init)
		must(t, "restart", g.name, "--fast") // the files are no longer those of the running init
	} else if p.prepare != "" {
		must(t, "restart", g.name)
	}
	healthy := func() {
		t.Helper()
		if p.up == "" {
			g.booted(t)
		} else {
			g.until(t, p.up)
		}
		servers := resolverServers
		if p.leased {
			g.ip, servers = g.lease(t), cmp.Or(p.servers, servers)
		}
		g.hasNetwork(t, servers)
		g.sh(t, p.works)
	}
	healthy()
	if p.network != "" {
		g.sh(t, p.network)
		healthy()
	}
	echoes := g.connect(t)
	moves, answers := [][]string{nil, nil}, func() {}
	if p.thorough {
		must(t, "set", g.name, "--postcopy", "allow")
		moves, answers = append(moves, []string{"--mode", "postcopy"}), openShell(t, g.login(t))
		answers()
	}
	for _, args := range moves {
		t.Log("downtime", g.migrate(t, args...))
		echoes()
		answers()
		healthy()
	}
	g.stopsCleanly(t, p.halted)
	if p.stopsEarly {
		must(t, "start", g.name)
		g.stopsCleanly(t, p.halted)
	}
}

// resolverServers prints the name servers in force, which may be behind a local resolver.
const resolverServers = `if grep -q '^nameserver 127.0.0.53' /etc/resolv.conf; then resolvectl dns; else cat /etc/resolv.conf; fi`

// hasNetwork checks the address, the default route and the name server, which the script servers must print.
func (g *guest) hasNetwork(t *testing.T, servers string) {
	t.Helper()
	g.until(t, `set -x; ip -4 addr show dev eth0 | grep -F 'inet `+g.ip+`/16'; ip route | grep -F 'default via `+gateway+` '
		`+servers+` | grep -Fw `+nameServer)
}

// connect opens a connection from another host, and returns a check that it still carries data.
func (g *guest) connect(t *testing.T) (echoes func()) {
	t.Helper()
	// Not every template has a server that echoes, and the BusyBox of make deps needs no library.
	must(t, "file", "push", "/usr/bin/busybox", g.name+":/root/busybox")
	g.sh(t, "chmod +x /root/busybox; setsid /root/busybox nc -l -p 7 -e cat </dev/null >/dev/null 2>&1 &")
	g.until(t, "/root/busybox netstat -ltn | grep ':7 '")
	conn, err := c.Lab.DialFrom(t.Context(), lab.ClientHost, g.ip+":7")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	lines := bufio.NewReader(conn)
	echoes = func() {
		t.Helper()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprintln(conn, "hello")
		if got, err := lines.ReadString('\n'); got != "hello\n" {
			t.Fatalf("the connection gave %q, %v", got, err)
		}
	}
	echoes()
	return echoes
}

// stopsCleanly wants no word of a kill from stop, and the text on the console.
func (g *guest) stopsCleanly(t *testing.T, text string) {
	t.Helper()
	if text == "" {
		text = "System Halt"
	}
	before := strings.Count(must(t, "console", g.name), text)
	if r, err := c.CLI(t.Context(), "stop", g.name); err != nil || r.Code != 0 || strings.Contains(r.Stderr, "killed") {
		t.Fatalf("stop: %+v, %v", r, err)
	}
	if strings.Count(must(t, "console", g.name), text) <= before {
		t.Errorf("the stop wrote no %q to the console", text)
	}
}
