package replica

import (
	"os"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// ownLab gives a test a lab of its own, for a node that does not come back.
func ownLab(t *testing.T) guest {
	shared := c
	t.Cleanup(func() { c = shared })
	c = harness.Suite{Lab: lab.Config{Name: "e2ereplicagone", Masters: 1, Nodes: 3, MasterArgs: harness.ShortLeases}, Templates: []string{"busybox"}}.Start(t)
	return guest{T: t, ctx: t.Context()}
}

// The copy is gone when the command returns, also one that takes a while to delete. A node that is off is told nothing, so its copy is named.
func TestRemovalOfEvacuatedNodes(t *testing.T) {
	g := ownLab(t)
	g.run("create ct --on n1 --start " + small)
	g.ctid = g.record().CTID
	g.sh("mkdir /many; cd /many; seq 20000 | xargs touch")
	retained := func(node string) bool {
		_, err := os.Stat(c.Lab.DiskPath(node, "private/.replicas/"+g.ctid))
		return err == nil
	}
	remove := func(node string) (harness.Result, error) { return c.CLI(g.ctx, "node", "remove", node) }
	if g.run("evacuate n1"); !retained("n1") {
		t.Fatal("n1 has retained no copy")
	}
	if r, err := remove("n1"); err != nil || r.Code != 0 || r.Stderr != "" || retained("n1") {
		t.Errorf("%+v, %v; the copy is still there: %v", r, err, retained("n1"))
	}
	next := g.record().Node
	g.run("evacuate " + next)
	g.check(c.Lab.Poweroff(next))
	if r, err := remove(next); err != nil || r.Code != 0 || !strings.Contains(r.Stderr, "may still have copies of "+g.ctid) {
		t.Errorf("%+v, %v", r, err)
	}
	if n := g.sh("ls /many | wc -l"); n != "20000" {
		t.Errorf("the container has %s files", n)
	}
}

func TestRemovedNode(t *testing.T) {
	g := ownLab(t)
	g.run("create ct --on n1 --start --replica n2 --replica-interval 1s " + small)
	g.ctid = g.record().CTID
	g.sh("echo kept >/dev/shm/memory")
	g.replicated()
	g.check(c.Lab.Poweroff("n2"))
	g.awaitNode("n2", cluster.NodeOffline)
	g.run("node remove n2 --force")
	if r, err := c.CLI(g.ctx, "verify"); err != nil || !strings.Contains(r.Stdout, "replica-node-removed") {
		t.Errorf("verify: %+v, %v", r, err)
	}
	g.sh("cp /dev/shm/memory /disk")
	g.run("set ct --replica auto")
	g.sameFiles()
}
