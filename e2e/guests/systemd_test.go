package guests

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/lab"
)

// login lets the lab's client host log in as root, and returns the ssh command for that.
func (g *guest) login(t *testing.T) []string {
	dir, err := os.MkdirTemp("/var/tmp", "ssh")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	key := filepath.Join(dir, "key")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	public, _ := os.ReadFile(key + ".pub")
	g.sh(t, fmt.Sprintf("mkdir -p /root/.ssh; echo '%s' >/root/.ssh/authorized_keys", public))
	return []string{"ssh", "-Fnone", "-i" + key, "-oBatchMode=yes", "-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null",
		"-oLogLevel=error", "-oServerAliveInterval=20", "root@" + g.ip}
}

// openShell logs in with a terminal, and returns a check that the same shell still answers.
func openShell(t *testing.T, ssh []string) (answers func()) {
	cmd, err := c.Lab.Command(t.Context(), lab.ClientHost, append(ssh, "-tt")...)
	if err != nil {
		t.Fatal(err)
	}
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	lines, n := bufio.NewScanner(out), 0
	return func() {
		t.Helper()
		n++
		fmt.Fprintln(in, "echo answer-$((++n))")
		for lines.Scan() {
			if strings.Contains(lines.Text(), fmt.Sprint("answer-", n)) {
				return
			}
		}
		t.Fatal("the open ssh connection has ended")
	}
}

// identity is what must be the same after every move: the boot, and a sandboxed service's cgroup, namespaces, mounts and credentials.
const identity = `cat /proc/sys/kernel/random/boot_id; readlink /dev/console
	systemctl show -p MainPID -p InvocationID systemd-logind systemd-journald dbus console-getty redis-server
	pid=$(systemctl show -P MainPID sandboxed); grep ^0: /proc/$pid/cgroup; grep Seccomp /proc/$pid/status
	for ns in uts ipc; do test $(readlink /proc/$pid/ns/$ns) != $(readlink /proc/1/ns/$ns); done; nsenter -u -t $pid hostname
	cd /proc/$pid/root; ls dev; cat tmp/private run/credentials/sandboxed.service/secret
	cut -d' ' -f5-8 /proc/$pid/mountinfo | grep -v ^/run/[uc] | sed 's/:[0-9]*//g' | sort; grep -c nosymfollow /proc/1/mountinfo || true`

func TestSystemdMigrates(t *testing.T) {
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			g := create(t, release, "n1")
			g.booted(t)
			g.sh(t, `systemd-run -u tick --on-active=1 --on-unit-active=1 --timer-property=AccuracySec=10ms -p StartLimitIntervalSec=0 touch /tick
				printf '%s\n' [Service] DynamicUser=yes PrivateDevices=yes PrivateNetwork=yes ProtectHostname=yes PrivateIPC=yes ProtectProc=invisible ProtectKernelTunables=yes \
					MemoryDenyWriteExecute=yes SetCredential=secret:swordfish 'ExecStart=sh -c "echo mine >/tmp/private; exec sleep infinity"' \
					'ExecReload=sh -c "test $$(readlink /proc/self/ns/ipc) = $$(readlink /proc/$MAINPID/ns/ipc)"' >/etc/systemd/system/sandboxed.service
				systemctl daemon-reload; systemctl start sandboxed`)
			g.until(t, "pgrep -x sleep && pgrep -x agetty")
			ssh := g.login(t)
			answers := openShell(t, ssh)
			answers()
			before := g.sh(t, identity)
			for move := range 4 {
				uptime := g.sh(t, "cut -d. -f1 /proc/uptime")
				t.Log("downtime", g.migrate(t))
				g.booted(t)
				if after := g.sh(t, identity); after != before {
					t.Fatalf("before:\n%s\nafter:\n%s", before, after)
				}
				mark := fmt.Sprint("move-", move)
				g.sh(t, "now=$(cut -d. -f1 /proc/uptime); test $now -ge "+uptime+" -a $now -lt 600; test -t 0 </dev/console; rm -f /tick; "+
					"systemctl restart cron; systemctl is-active cron; logger "+mark+"; echo "+mark+" >/dev/console; "+
					"if [ $(systemctl show -P Type systemd-logind) = notify-reload ]; then systemctl reload systemd-logind; fi")
				g.until(t, "journalctl -b | grep "+mark+" && test -e /tick")
				poll(t, "console", func() error {
					if out := must(t, "console", g.name); !strings.Contains(out, mark) {
						return fmt.Errorf("no %s in %q", mark, out)
					}
					return nil
				})
				if out, err := c.Lab.Exec(t.Context(), lab.ClientHost, append(ssh, "cat /proc/self/cgroup")...); err != nil || !strings.Contains(string(out), "/session-") {
					t.Fatalf("a new login: %s, %v", out, err)
				}
				answers()
			}
			if made := g.mountsMadeAhead(t); made < 40 {
				t.Errorf("at most %d mounts were made before a freeze", made)
			}
			g.sh(t, "systemctl reload sandboxed; systemctl restart redis-server; redis-cli ping")
			must(t, "stop", g.name)
			if out := must(t, "console", g.name); !strings.Contains(out, "System Halt") {
				t.Errorf("it was not shut down:\n%s", out)
			}
		})
	}
}

// mountsMadeAhead is the most of any of its moves: a service that ends during one has them all made under the freeze.
func (g *guest) mountsMadeAhead(t *testing.T) (most int) {
	t.Helper()
	ctid := strings.TrimSpace(must(t, "list", g.name, "-H", "-o", "ctid"))
	logs, _ := filepath.Glob(c.Lab.LogPath("n*", lab.RoleNode))
	for _, file := range logs {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range regexp.MustCompile(`made before the freeze".* ctid=`+ctid+` .*count=(\d+)`).FindAllSubmatch(text, -1) {
			n, _ := strconv.Atoi(string(found[1]))
			most = max(most, n)
		}
	}
	return most
}

// Without a getty nobody has the console as controlling terminal, or open at all.
func TestConsoleWithoutGetty(t *testing.T) {
	g := create(t, releases[1], "n1")
	g.booted(t)
	g.sh(t, "systemctl stop console-getty")
	g.migrate(t)
	g.sh(t, `systemd-run -p StandardOutput=tty sh -c 'until test -e /go; do sleep .1; done; echo still-here'`)
	g.migrate(t, "--mode", "stopcopy")
	g.sh(t, "touch /go")
	poll(t, "console", func() error {
		if out := must(t, "console", g.name); !strings.Contains(out, "\nstill-here") && !strings.HasSuffix(out, "still-here") {
			return fmt.Errorf("%q", out)
		}
		return nil
	})

	// The lab's host has its own pid namespace, so this finds only its keeper.
	if _, err := c.Lab.Exec(t.Context(), g.node, "sh", "-c", "kill -KILL $(pgrep -f 'console-keepe[r] --socket')"); err != nil {
		t.Fatal(err)
	}
	poll(t, "a new console", func() error {
		g.sh(t, "echo new-console >/dev/console || true")
		if out := must(t, "console", g.name); !strings.Contains(out, "new-console") {
			return fmt.Errorf("%q", out)
		}
		return nil
	})
}

func TestFullSandbox(t *testing.T) {
	const isolated = `test "$(readlink /proc/1/ns/uts)" != "$(readlink /proc/$(pidof systemd-logind)/ns/uts)"`
	g := create(t, releases[1], "n1", "--sandbox", "full")
	g.booted(t)
	g.sh(t, isolated)
	fails(t, []string{"migrate", g.name, "--to", "n2"}, "--mode restart")
	g.migrate(t, "--mode", "restart")
	g.booted(t)
	g.sh(t, isolated)
}

func TestMountNamespaces(t *testing.T) {
	g := create(t, "busybox", "n1")
	const private = "setsid unshare -m sh -c 'mount -t tmpfs own %s; echo mine >%[1]s/f; exec sleep 999' </dev/null >/dev/null 2>&1 &"
	g.sh(t, fmt.Sprintf(private, "/mnt"))
	g.until(t, "grep mine /proc/[0-9]*/root/mnt/f")
	g.migrate(t)
	g.sh(t, "grep mine /proc/[0-9]*/root/mnt/f; test ! -e /mnt/f; "+fmt.Sprintf(private, "/dev/shm"))
	g.until(t, "grep mine /proc/[0-9]*/root/dev/shm/f")
	fails(t, []string{"migrate", g.name, "--to", g.destination}, "cannot be moved live", "/dev/shm")
}

// The container looks as if its first host had had nothing to mask there.
func TestTargetMasksWhatSourceLacked(t *testing.T) {
	g := create(t, "busybox", "n1")
	g.sh(t, "umount /proc/interrupts; grep CPU /proc/interrupts")
	g.migrate(t)
	g.sh(t, "test -c /proc/interrupts")
	g.migrate(t)
}

func TestPrivilegedSystemd(t *testing.T) {
	g := create(t, releases[1], "n1", "--privileged")
	g.booted(t)
}
