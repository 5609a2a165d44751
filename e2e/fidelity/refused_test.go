package fidelity

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// refusals are set up by a FIXTURE or by a shell command, all in one container.
var refusals = []struct{ fixture, shell, code, reason string }{
	{fixture: "netlink_unread", code: "socket-busy", reason: "netlink"},
	{fixture: "unix_unaccepted", code: "socket-busy", reason: "/run/unaccepted"},
	{fixture: "unix_credentials_unread", code: "socket-busy", reason: "credentials"},
	{fixture: "unix_linked", code: "socket", reason: `"first"`},
	{fixture: "tcp_md5", code: "socket", reason: "MD5"},
	{fixture: "write_lease", code: "lock", reason: "write_lease/file"},
	{fixture: "inotify_unread", code: "inotify", reason: "unread"},
	{fixture: "message_queue_open", code: "mqueue", reason: `"/open" open`},
	{fixture: "lock_without_descriptor", code: "lock", reason: "without"},
	{fixture: "packet_pipe", code: "descriptor", reason: "packet mode"},
	{fixture: "urgent_data", code: "socket-busy", reason: "urgent"},
	{fixture: "udp_corked", code: "socket-busy", reason: "corked"},
	{fixture: "unix_request_unread", code: "socket-busy", reason: "unread request"},
	{fixture: "netlink_unbound", code: "socket", reason: "unbound"},
	{fixture: "sqlite", code: "inode", reason: "sqlite/db"},
	{fixture: "unlinked_beyond_ram", code: "deleted-file", reason: "RAM"},
	{shell: "setsid sh -c 'ulimit -n 3; exec sleep 999' </dev/null >/dev/null 2>&1 &", code: "limits", reason: "open files"},
	{shell: "mkdir /a; cp /bin/busybox /a/sleep; setsid /a/sleep 999 </dev/null >/dev/null 2>&1 & until [ /proc/$!/exe -ef /a/sleep ]; do :; done; chmod -x /a/sleep", code: "path", reason: "no longer executable"},
	{shell: "mkdir /b; mount -t tmpfs none /b; cp /bin/busybox /b/sleep; setsid /b/sleep 999 </dev/null >/dev/null 2>&1 & until [ /proc/$!/exe -ef /b/sleep ]; do :; done; mount -o remount,bind,noexec /b", code: "mount", reason: "noexec"},
	{shell: "mkdir /ram; mount -t ramfs none /ram", code: "mount", reason: "ramfs"},
	{shell: "mkdir /mq; mount -t mqueue none /mq", code: "mqueue", reason: `"/mq" mounted`},
	{shell: "ip link add own type veth", code: "network", reason: `"own"`},
	{shell: "ip link set eth0 address 02:00:00:00:00:01", code: "network", reason: "MAC"},
	{shell: "tc qdisc add dev eth0 root pfifo", code: "network", reason: "pfifo"},
	{shell: "ip xfrm policy add src 192.0.2.1 dst 192.0.2.2 dir out action block", code: "network", reason: "IPsec"},
	{shell: "setsid unshare -n sleep 999 </dev/null >/dev/null 2>&1 &", code: "namespace", reason: "net"},
}

func (g *guest) check(args ...string) cluster.Blockers {
	g.t.Helper()
	var docs []struct{ Blockers cluster.Blockers }
	r, err := c.CLI(g.t.Context(), append([]string{"check", "-j"}, args...)...)
	if err == nil {
		err = json.Unmarshal([]byte(r.Stdout), &docs)
	}
	const findings = 9
	if err != nil || len(docs) != 1 || r.Code != findings*min(len(docs[0].Blockers), 1) {
		g.t.Fatalf("check %v: %+v, %v", args, r, err)
	}
	return docs[0].Blockers
}

// refused expects a migration to fail for a reason, and before the freeze.
func (g *guest) refused(reason string, args ...string) {
	g.t.Helper()
	if out := g.fails(append([]string{"migrate", g.name, "--to", g.destination}, args...)...); !strings.Contains(out, reason) {
		g.t.Errorf("the refusal does not mention %q: %s", reason, out)
	}
	if history := g.must("history", g.name, "-j"); strings.Contains(history, `"freeze"`) {
		g.t.Errorf("it was frozen: %s", history)
	}
}

func TestRefused(t *testing.T) {
	g := newGuest(t, "--ram", "512M")
	if found := g.check(g.name, "--to", g.destination); len(found) > 0 {
		t.Errorf("an idle container: %v", found)
	}
	if found := g.check(g.name, "--to", g.node); len(found) != 1 || found[0].Code != "target" {
		t.Errorf("to its own node: %v", found)
	}
	g.fails("check", "--node", "unknown")
	var fixtures []string
	for _, r := range refusals {
		if r.fixture != "" {
			fixtures = append(fixtures, r.fixture)
		} else {
			g.sh(r.shell)
		}
	}
	g.start(fixtures...)
	found := g.check("--node", g.node)
	for _, r := range refusals {
		i := slices.IndexFunc(found, func(b cluster.Blocker) bool { return b.Code == r.code && strings.Contains(b.Reason, r.reason) })
		if i < 0 || found[i].Remedy == "" {
			t.Errorf("%+v is not among %+v", r, []cluster.Blocker(found))
		} else if b := found[i]; r.fixture != "" && (b.Command != "cases" || !strings.Contains(g.sh(fmt.Sprintf("cat /proc/%d/cmdline", b.PID)), r.fixture)) {
			t.Errorf("%s is blamed on another process: %v", r.fixture, b)
		}
	}
	t.Log(g.fails("check", g.name))
	g.refused(found[0].String(), "--dry-run")
	g.refused(found[0].String())
	g.finish(fixtures...)
}

func TestInodeOverride(t *testing.T) {
	g := newGuest(t)
	g.start("sqlite")
	g.refused("--allow-inode-change")
	g.must("migrate", g.name, "--to", g.destination, "--mode", "restart", "--dry-run")
	g.must("set", g.name, "--allow-inode-change", "yes")
	g.migrate()
	g.finish("sqlite")
}

func TestLargeUnlinkedFile(t *testing.T) {
	g := newGuest(t, "--ram", "1G")
	g.start("unlinked_large")
	g.refused("is the limit", "--max-downtime", "1s")
	g.refused("MiB of deleted files", "--max-downtime", "1s")
	g.migrate()
	g.finish("unlinked_large")
}

func TestTransientConditionIsWaitedOut(t *testing.T) {
	g := newGuest(t)
	g.start("inotify_unread")
	g.sh("setsid sh -c 'sleep 1; : >/migrated' </dev/null >/dev/null 2>&1 &")
	g.migrate()
}

func TestPlansLeaveBlockedContainers(t *testing.T) {
	var all []*guest
	for range 4 {
		all = append(all, newGuest(t, "--ram", "256M"))
	}
	plan := func() (p cluster.Plan) {
		if err := c.JSON(t.Context(), &p, "rebalance", "--dry-run"); err != nil || len(p.Steps) == 0 {
			t.Fatalf("no plan: %+v, %v", p, err)
		}
		return p
	}
	first := plan().Steps[0].Name
	free := all[slices.IndexFunc(all, func(g *guest) bool { return g.name != first })]
	for _, g := range all {
		if g != free {
			g.start("sqlite")
		}
	}
	if p := plan(); len(p.Steps) != 1 || p.Steps[0].Name != free.name || !strings.Contains(strings.Join(p.Warnings, ""), "SQLite") {
		t.Errorf("only %s can move: %+v", free.name, p)
	}
}
