package storage

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

const (
	populate = `mkdir -p /data/sub; cd /data; dd if=/dev/urandom of=big bs=1M count=12; echo a >a; ln a sub/a; ln -s /etc/passwd link; mkfifo fifo; chown 7:8 a; chmod 4751 a; sync`
	describe = `cd /data; find . ! -type d | sort | xargs stat -c '%n %a %u %g %h %s %Y %F'; md5sum a big`
	inodes   = `find / -xdev ! -path /dev ! -path /proc ! -path /sys | sort | xargs stat -c '%i %n'`
)

// size is what df inside says, in KiB.
func (g *guest) size() (kib int) {
	g.Helper()
	_, err := fmt.Sscan(g.sh(`df -Pk / | awk 'NR == 2 {print $2}'`), &kib)
	g.check(err)
	return kib
}

func (g *guest) hasSize(mib int) {
	g.Helper()
	if kib := g.size(); kib > mib<<10 || kib < mib<<10*3/4 {
		g.Fatalf("df shows %d KiB for an image of %d MiB", kib, mib)
	}
}

func TestImageKeepsInodeNumbers(t *testing.T) {
	g := newGuest(t, "--layout=image")
	g.sh(populate + "; echo 0 >/log")
	g.spawn("exec /tools/sqlite-open >/sqlite.out")
	g.spawn("exec /tools/tail -n +1 -F /log >/gnu.out 2>&1")
	g.spawn("exec tail -n +1 -F /log >/busybox.out 2>&1")
	lines, verdicts := "0", "ok"
	step := func(n int) {
		t.Helper()
		g.sh(fmt.Sprintf("echo %d >>/log; : >/insert", n))
		lines, verdicts = fmt.Sprint(lines, "\n", n), verdicts+"\nok"
		g.eventually("SQLite answers", func() bool { return strings.Count(g.sh("cat /sqlite.out || true"), "\n") >= n })
		g.equal("SQLite's verdicts", g.sh("cat /sqlite.out"), verdicts)
		for _, out := range []string{"/gnu.out", "/busybox.out"} {
			g.eventually("tail follows", func() bool { return strings.HasSuffix(g.sh("cat "+out), fmt.Sprint("\n", n)) })
			g.equal(out, g.sh("cat "+out), lines)
		}
	}
	step(1)
	g.do("check")
	before := g.sh(inodes)
	g.abort()
	g.migrate()
	g.equal("inode numbers", g.sh(inodes), before)
	step(2)

	// Files are replaced all the time, so numbers change hands between the rounds.
	g.spawn(`cd /data; while [ ! -e /enough ]; do for f in x y z; do date >new; mv new $f; mkdir d$f; mv d$f sub; rmdir sub/d$f; done; usleep 2000; done; rm /enough`)
	g.migrate()
	step(3)
	g.migrate("--mode=stopcopy")
	step(4)
	g.sh(": >/enough; while [ -e /enough ]; do usleep 10000; done")

	before = g.sh(inodes)
	g.migrate("--mode=restart")
	g.equal("inode numbers after a restart migration", g.sh(inodes), before)
}

// A mount that the target made before the freeze would keep the number from its new owner.
func TestImageReusesTheInodeOfABindMount(t *testing.T) {
	g := newGuest(t, "--layout=image")
	before := g.sh("mkdir -p /data/old /mnt; mount --bind /data/old /mnt; stat -c %i /data/old")
	g.spawn("sleep 7777; umount /mnt; rmdir /data/old; mkdir /data/new; exec sleep 8888")
	trap := g.trap(g.node, failpoint.SourceFreeze.Before(), failpoint.Hold)
	moved := make(chan error, 1)
	go func() { moved <- c.JSON(t.Context(), new(any), "migrate", g.ctid, "--to", g.other) }()
	g.eventually("the freeze is next", trap.Reached)
	g.onHost(g.node, "pkill -xf 'sleep 7777'; timeout 20 sh -c 'until pgrep -xf sleep.8888; do sleep 0.05; done'")
	g.check(errors.Join(trap.Release(), <-moved))
	g.node, g.other = g.other, g.node
	g.equal("the inode number", g.sh("stat -c %i /data/new"), before)
}

func TestDirectoryNamesTheImageLayout(t *testing.T) {
	g := newGuest(t, "--diskspace=16M")
	g.contains(g.created.Stderr, "cannot enforce its limits; --layout image")
	g.spawn("exec /tools/sqlite-open >/sqlite.out")
	g.eventually("the database is open", func() bool { return g.sh("cat /sqlite.out || true") == "ok" })
	g.refused("--layout image", "check")

	g.sh("dd if=/dev/zero of=/big bs=1M count=20")
	g.do("stop", "--fast")
	g.eventually("the usage is measured", func() bool { c := g.counters(); return c.DiskSpace.Held > 20<<20 && c.DiskInodes.Held > 20 })
	g.contains(g.do("show"), "16M (not enforced)")
	g.contains(g.do("show", "--resources"), "16M 0 not enforced")
	found := g.cli("verify", "-j").Stdout
	g.contains(found, "quota-not-enforced")
	g.contains(found, "over-quota")
	g.refused("MiB of disk space", "set", "--diskspace=8M")
	g.do("set", "--diskspace=unlimited")
	g.eventually("the limit is gone", func() bool { return g.counters().DiskSpace.Limit == 0 })
}

func TestConvertAndResize(t *testing.T) {
	g := newGuest(t)
	g.sh(populate)
	want := g.sh(describe)
	restartWith := func(args ...string) {
		t.Helper()
		g.do("stop", "--fast")
		g.do("set", args...)
		g.do("start")
		g.equal("the files", g.sh(describe), want)
	}
	g.refused("stop it first", "set", "--layout=image")
	restartWith("--layout=image")
	g.hasSize(64)
	g.equal("the host sees the files", g.onHost("n1", "cat /vz/private/"+g.ctid+"/data/a"), "a")
	g.refused("can only grow", "set", "--diskspace=48M")

	// The kernel demands a capability that a build machine may lack.
	if r := g.cli("set", g.ctid, "--diskspace=200M"); r.Code == 0 {
		g.hasSize(200)
	} else {
		g.contains(r.Stderr, "CAP_SYS_RESOURCE")
		g.equal("the recorded size", g.record().Spec.Resources.DiskBytes, 64<<20)
		g.hasSize(64)
	}
	restartWith("--diskspace=300M")
	g.hasSize(300)
	restartWith("--diskspace=40M", "--diskinodes=2000")
	g.hasSize(40)
	g.equal("inodes", g.sh("stat -f -c %c /"), 2000)
	g.equal("images", g.images("n1"), 1)

	restartWith("--layout=dir")
	g.equal("images", g.images("n1"), 0)
	g.equal("the stored layout", g.record().Spec.Layout, "")
}

func TestFailedConversionLosesNothing(t *testing.T) {
	g := newGuest(t)
	g.sh(populate)
	want := g.sh(describe)
	g.do("stop", "--fast")
	unchanged := func() {
		t.Helper()
		g.equal("the disk", g.record().Spec.Disk(), cluster.Disk{Bytes: 64 << 20})
		g.equal("images", g.images("n1"), 0)
	}
	g.eventually("the usage is measured", func() bool { return g.counters().DiskSpace.Held > 12<<20 })
	g.refused("MiB of disk space", "set", "--layout=image", "--diskspace=16M")
	unchanged()
	g.refused("do not fit", "set", "--layout=image", fmt.Sprintf("--diskspace=%dB", g.counters().DiskSpace.Held+4096)) // ext4 needs some itself
	unchanged()

	g.onHost("n1", `fallocate -l $(($(df --output=avail -k /vz | tail -1) - 10000))k /vz/filler`)
	defer g.onHost("n1", "rm -f /vz/filler")
	g.refused("free space there", "set", "--layout=image")
	g.onHost("n1", "rm /vz/filler")
	unchanged()

	// The agent dies before and after the exchange of the roots, and then the host loses its power.
	crash := func(at failpoint.Point, layout string, kill func() error) {
		t.Helper()
		trap := g.trap("n1", at, failpoint.Hold)
		done := make(chan error)
		go func() {
			_, err := c.Must(t.Context(), "set", g.ctid, "--layout", layout)
			done <- err
		}()
		g.eventually("the conversion is under way", trap.Reached)
		g.refused("still changing its disk", "migrate", "--to=n2")
		g.check(kill())
		_ = trap.Release() // it went with the power
		g.eventually("the agent starts", func() bool { return c.Lab.Start("n1") == nil && g.agentRuns() })
		g.check(<-done)
		g.do("start")
		g.eventually("the master reaches the node", g.reachable)
		g.equal("the files", g.sh(describe), want)
		g.equal("images", g.images("n1"), strings.Count(layout, "image"))
		g.equal("staged roots", g.onHost("n1", "ls /vz/private/.staging"), "")
		g.do("stop", "--fast")
	}
	killAgent := func() error { return c.Lab.Kill("n1", "node", syscall.SIGKILL) }
	crash(failpoint.HostLive.Before(), "image", killAgent)
	crash(failpoint.HostLive.After(), "dir", killAgent)
	crash(failpoint.HostLive.After(), "image", func() error { return c.Lab.Poweroff("n1") })
}

func (g *guest) reachable() bool { return g.cli("exec", g.ctid, "--", "true").Code == 0 }

func (g *guest) agentRuns() bool {
	return g.onHost("n1", "pgrep -f '^[^ ]*vznode --' || true") != ""
}

func TestDefaultLayoutSurvivesPowerLoss(t *testing.T) {
	setDefault := func(layout string) {
		if _, err := c.Must(t.Context(), "layout", "--default", layout); err != nil {
			t.Fatal(err)
		}
	}
	setDefault("image")
	defer setDefault("dir")
	g := newGuest(t)
	g.hasSize(64)
	var plain cluster.Container
	g.check(c.JSON(t.Context(), &plain, "create", "299", "--ostemplate=tools", "--diskspace=64M", "--layout=dir", "--dry-run"))
	g.equal("--layout overrides the default", plain.Spec.Layout.OrDir(), "dir")

	g.sh(populate)
	want, epoch := g.sh(describe), g.record().Epoch
	g.check(c.Lab.Poweroff("n1"))
	g.check(c.Lab.Start("n1"))
	g.eventually("it runs again", func() bool {
		ct := g.record()
		return ct.Epoch > epoch && g.reachable()
	})
	g.equal("the files", g.sh(describe), want)
	g.hasSize(64)
}
