package replica

import (
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

const manyFiles = "mkdir /d; for i in $(seq 300); do head -c 50000 /dev/urandom >/d/$i; done; ln /d/1 /d/link; "

// inOneRound runs a script between two rounds.
func (g guest) inOneRound(script string) {
	g.Helper()
	pass := g.hold("n1", failpoint.ReplicaSend.Before(), 1)
	g.reach(pass)
	g.sh(script)
	g.check(pass.Release())
}

func TestDeletionNeedsNoRoom(t *testing.T) {
	for _, layout := range []string{"dir", "image"} {
		t.Run(layout, func(t *testing.T) {
			g := create(t, small+"--replica n2 --replica-interval 1s --layout "+layout)
			g.sh(manyFiles + bulk)
			g.replicated()
			g.onHost("n2", "fallocate -l $(($(stat -fc '%a * %S' /vz) - (74 << 20))) /vz/filler") // rounds leave 64 MiB
			defer g.onHost("n2", "rm /vz/filler")
			g.inOneRound("rm /bulk; echo takes its number >/new; mv /d /moved")
			g.sameFiles()
		})
	}
}

// runAgent restarts a node's agent as another program, and returns the one that it was.
func (g guest) runAgent(node, program string, signal syscall.Signal) (before string) {
	hosts, err := c.Lab.Hosts()
	g.check(err)
	d := hosts[slices.IndexFunc(hosts, func(h lab.Host) bool { return h.Name == node })].Daemons[0]
	before, d.Argv[0] = d.Argv[0], program
	g.check(errors.Join(c.Lab.Kill(node, d.Role, signal), c.Lab.SetDaemons(node, d)))
	g.boot(node)
	return before
}

func TestRoundsWithAReleasedAgent(t *testing.T) {
	release, err := exec.Command("../../scripts/release.sh", "8d99bff0").Output()
	if err != nil {
		t.Fatal(err)
	}
	old := filepath.Join(strings.TrimSpace(string(release)), "bin/vznode")
	g := create(t, small+"--volume v,mp=/v,size=128M,layout=image --replica n2 --replica-interval 1s")
	both := func(script string) string { return "for top in / /v; do cd $top; " + script + "; done" }
	fill := both("rm -rf moved new; " + strings.NewReplacer("/d;", "d;", "/d/", "d/", "/bulk", "bulk").Replace(manyFiles+bulk) + "head -c 9000000 bulk >log")
	change := both("rm bulk; echo new >new; mv d moved; echo cut >log")

	ours := g.runAgent("n1", old, syscall.SIGTERM)
	defer g.runAgent("n1", ours, syscall.SIGTERM)
	for _, script := range []string{fill, change} {
		g.sh(script)
		g.sameFiles()
	}

	g.runAgent("n1", ours, syscall.SIGTERM)
	g.runAgent("n2", old, syscall.SIGTERM)
	defer g.runAgent("n2", ours, syscall.SIGTERM)
	for _, script := range []string{fill, change, fill} {
		g.inOneRound(script)
		g.sameFiles()
	}

	// The release's undo log is rolled back.
	sums := both("md5sum bulk log d/*; [ ! -e moved ]")
	want := g.sh(sums)
	pass := g.hold("n1", failpoint.ReplicaSend.Before(), 1)
	g.reach(pass)
	g.sh(change)
	sent := g.hold("n1", failpoint.ReplicaSend.After(), 1)
	g.check(pass.Release())
	g.reach(sent)
	g.check(c.Lab.Poweroff("n1"))
	defer g.boot("n1")
	g.runAgent("n2", ours, syscall.SIGKILL)
	g.awaitNode("n1", cluster.NodeOffline)
	g.run("failover ct --host-is-off")
	if got := g.sh(sums); got != want {
		t.Errorf("after the failover:\n%s\nwant:\n%s", got, want)
	}
}
