package storage

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/internal/disktest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func (g *guest) must(args ...string) string {
	g.Helper()
	out, err := c.Must(context.Background(), args...)
	g.check(err)
	return out
}

func (g *guest) newFiller() *disktest.Filler {
	g.Helper()
	f, err := disktest.NewFiller(c.Lab.DiskPath(g.node, "filler"))
	g.check(err)
	return f
}

// restartAgent returns when the new agent reports.
func (g *guest) restartAgent() {
	g.Helper()
	var before, now harness.Node
	g.check(c.JSON(g.Context(), &before, "node", "show", g.node))
	g.check(c.Lab.Kill(g.node, lab.RoleNode, syscall.SIGKILL))
	g.check(c.Lab.Start(g.node))
	g.eventually("the agent starts", func() bool {
		return c.JSON(g.Context(), &now, "node", "show", g.node) == nil && now.AgentStarts > before.AgentStarts && g.reachable()
	})
}

// A node is emptied while something takes each block, and then also each inode, that becomes free on it.
func TestFullDisk(t *testing.T) {
	for node, fs := range map[string]string{"n1": lab.Ext4, "n2": lab.XFS, "n3": lab.Btrfs} {
		t.Run(fs, func(t *testing.T) {
			on := func(args ...string) *guest {
				g := newGuest(t, append(args, "--on="+node, "--cpus=0.2", "--ram=64M")...)
				g.node, g.other = node, lab.NextNode(node, 3)
				g.sh("echo disk >/data; echo memory >/dev/shm/data; sync /data")
				return g
			}
			first, live, cold, image := on(), on(), on(), on("--layout=image") // the image is destroyed first
			first.must("create", "doomed", "--ostemplate=tools", "--on="+node, "--diskspace=64M", "--cpus=0.2", "--ram=64M", "--start")
			defer c.CLI(context.Background(), "destroy", "doomed", "--force") //nolint:errcheck // it is gone unless the test has failed
			filler := first.newFiller()
			defer func() { first.check(errors.Join(filler.Close(), c.Lab.Start(node))) }() // the agent may have ended
			whileFull := func(steps func()) {
				first.check(filler.Fill())
				stop := filler.Keep(20 * time.Millisecond)
				defer func() { first.check(stop()) }()
				live.restartAgent()
				steps()
			}

			filler.Blocks = true
			whileFull(func() {
				first.migrate()
				cold.do("restart", "--fast")
			})
			filler.Inodes = true
			whileFull(func() {
				cold.do("stop", "--fast")
				first.must("destroy", "doomed", "--force")
				defer first.must("restore", node, "--skip")
				first.must("evacuate", node)
				first.eventually("nothing is left", func() bool { return c.Residue(node) == nil })
			})
			for _, g := range []*guest{first, live, image} {
				g.equal("its files", g.sh("cat /data /dev/shm/data"), "disk\nmemory")
			}
			cold.do("start")
			cold.equal("its file", cold.sh("cat /data"), "disk")
		})
	}
}

// The masters know of the room only from the node's next report.
func TestCreationRightAfterRoomWasMade(t *testing.T) {
	g := newGuest(t)
	for _, flags := range [][]string{nil, {"--count=101"}} { // so many are a batch
		create := append([]string{"create", "next", "--ostemplate=tools", "--on=n1", "--diskspace=64M", "--dry-run"}, flags...)
		filler := g.newFiller()
		filler.Blocks = true
		g.check(filler.Fill())
		g.eventually("the masters refuse", func() bool { return strings.Contains(g.cli(create...).Stderr, "the disk is full") })
		g.check(filler.Close())
		if r := g.cli(create...); strings.Contains(r.Stderr, "the disk is full") {
			t.Errorf("%q: %s", flags, r.Stderr)
		}
	}
	newGuest(t)
}

// readOnly returns the advice of verify about the container's read-only root; empty if it has none.
func (g *guest) readOnly() string {
	g.Helper()
	var all []cluster.Finding
	g.check(json.Unmarshal([]byte(g.cli("verify", "-j").Stdout), &all))
	for _, f := range all {
		if f.Code == "root-read-only" && f.Object == "container "+g.ctid {
			return f.Do
		}
	}
	return ""
}

func TestReadOnlyImageIsRepairedByRestart(t *testing.T) {
	g := newGuest(t, "--layout=image")
	g.sh(populate)
	want := g.sh(describe)
	root := "/vz/private/" + g.ctid + "/"
	for _, harm := range []struct {
		name string
		do   func()
	}{
		{"the node's disk is full", func() {
			filler := g.newFiller()
			defer func() { g.check(filler.Close()) }()
			filler.Blocks = true
			g.eventually("the image turns read-only", func() bool {
				g.check(filler.Fill())
				return strings.Contains(g.sh("exec 2>&1; for i in $(seq 50); do mktemp -d /XXXXXX || true; done; sync / || true"), "Read-only")
			})
		}},
		{"it is remounted", func() { g.onHost("n1", "mount -o remount,ro $(findmnt -no TARGET -T "+root+")") }},
		{"it is shut down", func() { g.onHost("n1", "xfs_io -x -c 'shutdown -f' "+root) }},
	} {
		t.Log(harm.name)
		harm.do()
		g.eventually("verify names it", func() bool { return g.readOnly() != "" })
		g.contains(g.readOnly(), "restart "+g.ctid)
		g.contains(g.do("show"), "running, but its root is read-only")
		g.do("restart", "--fast")
		g.equal("the files", g.sh(describe), want)
		g.sh("date >/written; sync /written")
		g.eventually("verify is content", func() bool { return g.readOnly() == "" })
	}
}

// On btrfs a directory has a quota, which it gets when it arrives.
func TestQuotaGroupFollows(t *testing.T) {
	g := newGuest(t, "--diskspace=24M")
	g.migrate()
	g.migrate()
	g.eventually("the limit is enforced", func() bool { return !g.counters().DiskSpace.Unenforced })
	g.contains(g.sh("dd if=/dev/urandom of=/big bs=1M count=40 2>&1 || true"), "quota exceeded")
	sum := g.sh("md5sum /big")
	g.migrate()
	g.equal("the file", g.sh("md5sum /big"), sum)
}
