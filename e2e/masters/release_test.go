package masters

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// TestUpgradeFromRelease has the programs of each release write master data, a snapshot and node directories, and opens each with this
// version. They are built from the history because stored fixtures would hold certificates that expire.
func TestUpgradeFromRelease(t *testing.T) {
	for commit, format := range map[string]int{
		"496292b3493cfeeed7fc21543758366676f7cdb4": cluster.Format3,
		"6a452d4605ab39952a8f27efc523d701a4698d79": cluster.Format4,
		"8d99bff060eb9b035ea805ee5f46cf6d720c8793": cluster.Format5,
	} {
		t.Run(commit[:7], func(t *testing.T) { upgradeFrom(t, commit, format) })
	}
}

func upgradeFrom(t *testing.T, commit string, oldFormat int) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	old := releasedPrograms(t, commit)
	bin, err := harness.BinDir()
	if err != nil {
		t.Fatal(err)
	}
	oldCRIU := "--criu=" + criutest.Stock(t)
	if oldFormat >= cluster.Format5 { // its guests need our CRIU, which came with it
		oldCRIU = "--criu=" + criutest.Own(t)
	}
	c := up(t, lab.Config{Name: "masters-release", Masters: 3, Nodes: 2, NodeArgs: []string{oldCRIU}, Unlike: true, SharedStorage: true, BinDir: old})
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must := func(args ...string) string {
		t.Helper()
		return c.Run(t, ctx, args...)
	}
	eventually := func(what string, f func() error) {
		t.Helper()
		ok(harness.Poll(ctx, what, time.Minute, f))
	}
	hosts, err := c.Lab.Hosts()
	ok(err)
	upgrade := func(names ...string) {
		t.Helper()
		for _, h := range hosts {
			if slices.Contains(names, h.Name) {
				d := h.Daemons[0]
				d.Argv = append([]string{filepath.Join(bin, filepath.Base(d.Argv[0]))}, d.Argv[1:]...)
				if h.Name == "n1" { // n2 keeps the release's CRIU
					d.Argv = slices.DeleteFunc(d.Argv, func(arg string) bool { return arg == oldCRIU })
				}
				ok(errors.Join(c.Lab.Kill(h.Name, d.Role, syscall.SIGTERM), c.Lab.SetDaemons(h.Name, d), c.Lab.Start(h.Name)))
				ok(c.Lab.WaitReady(ctx))
			}
		}
	}
	format := func(want int) {
		t.Helper()
		eventually("the store format", func() error {
			var st cluster.Status
			if err := c.JSON(ctx, &st, "status"); err != nil || st.Format != want {
				return errors.Join(err, fmt.Errorf("format %d, want %d", st.Format, want))
			}
			return nil
		})
	}

	ok(c.ImportTemplates(ctx, "busybox"))
	var kept []madeByRelease
	if oldFormat >= cluster.Format5 { // first, since n2 loses its power
		kept = append(kept, useFormat5(t, ctx, c, old), useProvider(t, ctx, c, commit))
	}

	// n2 has Docker's firewall, which the agents before format 5 do not open.
	forwardPolicy := func(policy string) {
		t.Helper()
		_, err := c.Lab.Exec(ctx, "n2", "iptables", "-w", "-P", "FORWARD", policy)
		ok(err)
	}
	forwardPolicy("ACCEPT")

	must("create", "ct", "--count", "2", "--start", "--ostemplate", "busybox", "--on", "n1", "--ram", "64M", "--postcopy", "allow")
	must("set", "ct-2", "--ipadd", "10.77.1.9/16", "--spread", "g")
	must("exec", "ct-2", "--", "sh", "-c", "echo kept >/note")
	must("stop", "ct-2", "--force")
	must("migrate", "ct-2", "--to", "n2")
	if oldFormat >= cluster.Format4 {
		kept = append(kept, useFormat4(t, ctx, c, must))
	}
	sideBySide := func() {
		for _, k := range kept {
			k.sideBySide()
		}
	}
	snapshot := filepath.Join(t.TempDir(), "cluster.snap")
	must("store", "snapshot", "save", snapshot)
	// state is what must survive: the records, and the running container's init.
	state := func() (string, error) {
		var list []struct {
			CTID, Name, Node, State string
			Adopt                   bool
			Spec                    cluster.Spec
		}
		history, err := c.Must(ctx, "history", "ct-2", "-j")
		started, err2 := c.BootOf(ctx, "ct-1")
		err = errors.Join(err, err2, c.JSON(ctx, &list, "list", "-a"))
		return fmt.Sprintf("%+v %s %s", list, history, started), err
	}
	before, err := state()
	ok(err)
	unchanged := func() error {
		if now, err := state(); err != nil || now != before {
			return errors.Join(err, fmt.Errorf("got %s\nwant %s", now, before))
		}
		return nil
	}

	upgrade("m1", "n1")
	eventually("beside the release", unchanged)
	format(oldFormat)
	ok(c.Exposed(ctx, "n1"))
	if oldFormat < cluster.Format5 && c.Exposed(ctx, "n2") == nil {
		t.Error("the released agent has left no file open to the host's users, so this test cannot tell whether an upgrade closes them")
	}
	sideBySide()
	upgrade("m2", "m3")
	format(store.Format)
	if r, err := c.CLI(ctx, "verify", "-j"); err != nil || strings.Contains(r.Stdout, "firewall-untested") != (oldFormat < cluster.Format5) {
		t.Errorf("verify must call the firewall of n2 untested only if its agent cannot test it: %+v %v", r, err)
	}
	sideBySide()
	forwardPolicy("DROP")
	upgrade("n2")
	eventually("after the upgrade", unchanged)
	sideBySide()

	must("store", "snapshot", "restore", snapshot, "--data-dir", newCluster(t, c), "--id", "m1", "--raft-advertise", "10.77.0.11:7701")
	ok(errors.Join(c.Lab.Start("m1"), c.Lab.Start("m2"), c.Lab.Start("m3"), c.Lab.WaitReady(ctx)))
	eventually("after the restore", unchanged)
	format(store.Format)

	for _, k := range kept {
		k.afterwards()
	}
	useReleasedCLI(t, ctx, c.WithCLI(old), oldFormat)
	must("start", "ct-2")
	if got := must("exec", "ct-2", "--", "cat", "/note"); got != "kept\n" {
		t.Errorf("the container's file has %q", got)
	}
	must("migrate", "ct-1")
	if oldFormat >= cluster.Format4 {
		// The replica's node goes back to the release, and forward again.
		must("set", "ct-1", "--replica", "n1", "--replica-interval", "1s")
		_, err := c.Replicated(ctx, "ct-1", time.Minute)
		ok(err)
		released := hosts[slices.IndexFunc(hosts, func(h lab.Host) bool { return h.Name == "n1" })].Daemons[0]
		ok(errors.Join(c.Lab.Kill("n1", released.Role, syscall.SIGTERM), c.Lab.SetDaemons("n1", released), c.Lab.Start("n1")))
		if oldFormat < cluster.Format5 {
			_, err = c.AwaitReplica(ctx, "ct-1", time.Minute, func(s cluster.ReplicaStatus) bool { return s.Fault == cluster.ReplicaOldAgent })
		} else {
			_, err = c.Replicated(ctx, "ct-1", time.Minute)
		}
		ok(err)
		must("exec", "ct-1", "--", "touch", "/meanwhile")
		upgrade("n1")
		_, err = c.Replicated(ctx, "ct-1", time.Minute)
		ok(err)
	}
	for _, name := range []string{"ct-1", "ct-2"} {
		must("destroy", name, "--force", "--yes")
	}
}

// madeByRelease checks something that a release has made.
type madeByRelease struct {
	sideBySide func() // after each step of the upgrade, of which the first is that of m1 and n1
	afterwards func() // when all is upgraded, and the masters are restored from the release's snapshot
}

// useFormat4 has the release make what came with format 4: an image, a snapshot, saved memory and a backup. sideBySide migrates live from the upgraded n1
// to n2 and back. afterwards opens what was made.
func useFormat4(t *testing.T, ctx context.Context, c *harness.Cluster, must func(...string) string) madeByRelease {
	const write = "echo $0 | tee /data >/dev/shm/data"
	holds := func(name, want string) {
		t.Helper()
		if got := must("exec", name, "--", "sh", "-c", "echo $(cat /data /dev/shm/data 2>/dev/null)"); got != want+"\n" {
			t.Errorf("disk and memory of %s: %q, want %q", name, got, want)
		}
	}
	for name, arg := range map[string]string{"image": "--layout=image", "suspended": "--layout=dir", "shared": "--storage=shared"} {
		must("create", name, arg, "--start", "--ostemplate=busybox", "--on=n1", "--cpus=0.2", "--ram=64M", "--diskspace=64M")
		must("exec", name, "--", "sh", "-c", write, "old")
	}
	_, client, err := c.Work(ctx, ctx, "server", "10.77.1.10", "n1")
	if err != nil {
		t.Fatal(err)
	}
	// The agents must agree on more than plain files.
	must("exec", "server", "--", "sh", "-ec", "mkdir -p /tree/a/b; cd /tree; echo x >a/b/x; ln a/b/x hard; ln -s a/b soft; mkfifo fifo; "+
		"dd if=/dev/urandom of=sparse bs=4k seek=1000 count=3; chown 7:8 hard; chmod 4750 hard")
	tree := func() string {
		return must("exec", "server", "--", "sh", "-ec", "cd /tree; find . ! -type d | sort | xargs stat -c '%N %a %u %g %h %s %Y %F'; md5sum hard sparse")
	}
	files, backup := tree(), filepath.Join(t.TempDir(), "image.tar.zst")
	must("snapshot", "create", "image", "old", "--memory")
	must("backup", "image", "--output", backup)
	must("suspend", "suspended")
	must("exec", "image", "--", "sh", "-c", write, "later")

	moveSystemd := systemdGuest(t, ctx, c, must)
	sideBySide := func() {
		moveSystemd()
		for _, to := range []string{"n2", "n1"} {
			must("migrate", "server", "--to", to, "--mode", "precopy")
			must("migrate", "image", "--to", to, "--mode", "precopy") // with its snapshot
			if err := client.Answer(ctx); err != nil {
				t.Fatalf("the connection after the move to %s: %v", to, err)
			}
			if got := tree(); got != files {
				t.Errorf("on %s:\n%s\nwant:\n%s", to, got, files)
			}
			holds("image", "later later")
		}
	}
	return madeByRelease{sideBySide, func() {
		holds("shared", "old old")
		must("resume", "suspended")
		holds("suspended", "old old")
		must("snapshot", "restore", "image", "old")
		holds("image", "old old")
		must("restore-backup", backup, "--as", "restored", "--on", "n2", "--start")
		holds("restored", "old")
	}}
}

// systemdGuest has the release start Debian on n1. move takes it live to n2 and back; the second call first has the upgraded agent start it anew.
func systemdGuest(t *testing.T, ctx context.Context, c *harness.Cluster, must func(...string) string) (move func()) {
	const template = "debian-13-systemd"
	must("template", "import", template, filepath.Join(harness.TemplateDir(), template+".tar"))
	must("create", "debian", "--start", "--ostemplate="+template, "--on=n1", "--cpus=0.5", "--ram=256M", "--diskspace=512M", "--ipadd=10.77.1.11/16")
	sh := func(script string) string { return must("exec", "debian", "--", "sh", "-ec", script) }
	booted := func() {
		err := harness.Poll(ctx, "the boot", time.Minute, func() error {
			_, err := c.Must(ctx, "exec", "debian", "--", "systemctl", "is-system-running", "--wait")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	booted()
	calls := 0
	return func() {
		if calls++; calls == 2 {
			must("restart", "debian")
			booted()
		}
		const state = "redis-cli get key; systemctl is-system-running; systemctl show -p MainPID -p InvocationID systemd-logind systemd-journald dbus ssh redis-server"
		before := sh("redis-cli set key value >/dev/null; " + state)
		for _, to := range []string{"n2", "n1"} {
			var m cluster.Migration
			args := []string{"migrate", "debian", "--to", to, "--mode", "precopy"}
			if calls > 1 { // the masters are upgraded
				args = append(args, "--standby")
			}
			harness.Check(t, c.JSON(ctx, &m, args...))
			if calls == 2 && (m.Stats.EarlyPause > 0 || to == "n2" && !strings.Contains(m.Stats.NoTwins, "too old")) {
				t.Errorf("to %s, with the release's agent on n2: %+v", to, m.Stats)
			}
			if got := sh(state); got != before {
				t.Errorf("on %s:\n%s\nwant:\n%s", to, got, before)
			}
		}
	}
}

// releasedPrograms returns a directory with a release's daemons and CLI. also may be "provider".
func releasedPrograms(t *testing.T, commit string, also ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../../scripts/release.sh", append([]string{commit}, also...)...)
	cmd.Stderr = t.Output()
	dir, err := cmd.Output()
	harness.Check(t, err)
	return filepath.Join(strings.TrimSpace(string(dir)), "bin")
}
