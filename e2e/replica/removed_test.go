package replica

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// It has a lab of its own, since the node does not come back.
func TestRemovedNode(t *testing.T) {
	g := guest{T: t, ctx: t.Context()}
	own, err := harness.Up(g.ctx, lab.Config{Name: "e2ereplicagone", Masters: 1, Nodes: 3, Ephemeral: true})
	g.check(err)
	shared := c
	c = own
	defer func() {
		c = shared
		g.check(own.Close(t.Failed()))
	}()
	g.run("template import busybox", filepath.Join(harness.TemplateDir(), "busybox.tar"))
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
