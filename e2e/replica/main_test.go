package replica

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
)

var (
	c     *harness.Cluster
	nodes = []string{"n1", "n2", "n3"}
)

const patience = 2 * time.Minute

func TestMain(m *testing.M) {
	harness.Suite{
		Lab:   lab.Config{Name: "e2ereplica", Masters: 3, Nodes: len(nodes), Unlike: true, DiskSize: 3 << 30, MasterArgs: harness.ShortLeases},
		Traps: "failpoints", Templates: []string{"busybox"},
	}.Main(m, &c)
}

// guest is one test's container.
type guest struct {
	*testing.T
	ctx  context.Context
	ctid string
}

// create starts a container on n1. When the test ends it is destroyed, and must leave nothing on any node.
func create(t *testing.T, flags string) guest {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	g := guest{T: t, ctx: ctx}
	var made cluster.Container
	g.check(c.JSON(ctx, &made, strings.Fields("create ct --on n1 --start "+flags)...))
	g.ctid = made.CTID
	t.Cleanup(func() {
		defer cancel()
		g.check(c.Lab.Heal(ctx))
		for _, n := range nodes {
			g.check(c.Lab.Start(n))
			g.awaitNode(n, cluster.NodeOnline)
		}
		g.await("destroy", func() error {
			// A node's report adds a kept copy to the record, or takes one out, at any moment.
			if _, err := c.Must(ctx, "drop-kept", "ct"); err != nil && !strings.Contains(err.Error(), "no copy of it is kept") {
				t.Fatal(err)
			}
			_, err := c.Must(ctx, "destroy", "ct", "--force")
			return err
		})
		for _, n := range nodes {
			g.await("an empty node", func() error { return c.Residue(n) })
			for _, pattern := range []string{".replicas/*", ".kept/*", ".hashes/*", ".moves/*", ".images/*.img", ".volumes/*"} {
				g.awaitNone(n, pattern)
			}
		}
	})
	return g
}

const small = "--ostemplate busybox --cpus 0.5 --ram 128M --diskspace 256M "

func (g guest) check(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func (g guest) await(what string, f func() error) {
	g.Helper()
	g.check(harness.Poll(g.ctx, what, patience, f))
}

func (g guest) run(line string, more ...string) string {
	g.Helper()
	out, err := c.Must(g.ctx, append(strings.Fields(line), more...)...)
	g.check(err)
	return strings.TrimSpace(out)
}

func (g guest) sh(script string) string {
	g.Helper()
	return g.run("exec ct -- sh -ec", script)
}

func (g guest) record() cluster.Container {
	g.Helper()
	r, err := c.Container(g.ctx, "ct")
	g.check(err)
	return r
}

func (g guest) replicated() cluster.ReplicaStatus {
	g.Helper()
	s, err := c.Replicated(g.ctx, "ct", patience)
	g.check(err)
	return s
}

func (g guest) awaitStatus(ok func(cluster.ReplicaStatus) bool) cluster.ReplicaStatus {
	g.Helper()
	s, err := c.AwaitReplica(g.ctx, "ct", patience, ok)
	g.check(err)
	return s
}

func (g guest) node(name string) (n harness.Node) {
	g.Helper()
	g.check(c.JSON(g.ctx, &n, "node", "show", name))
	return n
}

func (g guest) awaitNode(name string, want cluster.NodeState) {
	g.Helper()
	g.await(name+" is "+string(want), func() error {
		if is := g.node(name).State; is != want {
			time.Sleep(200 * time.Millisecond)
			return fmt.Errorf("it is %s", is)
		}
		return nil
	})
}

// boot starts a host that is off, or its agent, and waits for the new session.
func (g guest) boot(name string) {
	g.Helper()
	before := g.node(name).AgentStarts
	g.await("the session of "+name, func() error {
		g.check(c.Lab.Start(name))
		if n := g.node(name); n.AgentStarts == before || n.State != cluster.NodeOnline {
			return fmt.Errorf("%d starts, %s", n.AgentStarts, n.State)
		}
		return nil
	})
}

func (g guest) onHost(host, script string) string {
	g.Helper()
	out, err := c.Lab.Exec(g.ctx, host, "sh", "-ec", script)
	g.check(err)
	return strings.TrimSpace(string(out))
}

func (g guest) awaitNone(host, pattern string) {
	g.Helper()
	g.await("nothing is left on "+host, func() error {
		if found, _ := filepath.Glob(c.Lab.DiskPath(host, "private/"+pattern)); len(found) > 0 {
			return fmt.Errorf("it has %v", found)
		}
		return nil
	})
}

// hold has an agent wait when it comes to a point for the nth time.
func (g guest) hold(host string, p failpoint.Point, nth int) *failpoint.Trap {
	g.Helper()
	dir, err := c.Lab.RunPath(host, "failpoints")
	g.check(err)
	trap, err := failpoint.Dir(dir).Arm(p, g.ctid, nth, failpoint.Hold)
	g.check(err)
	g.Cleanup(func() { _ = trap.Release() })
	return trap
}

func (g guest) reach(trap *failpoint.Trap) {
	g.Helper()
	ctx, cancel := context.WithTimeout(g.ctx, patience)
	defer cancel()
	g.check(trap.Wait(ctx))
}

// dir is where the test finds a volume of a host.
func (g guest) dir(host, path string) string {
	return c.Lab.DiskPath(host, strings.TrimPrefix(g.onHost(host, "realpath /vz/private/"+path), "/vz"))
}

func (g guest) liveDir(volume string) string {
	if volume == "" {
		return g.dir(g.record().Node, g.ctid)
	}
	return g.dir(g.record().Node, ".volumes/"+g.ctid+"/"+volume)
}

// sameFiles waits for a round, and compares all volumes with their replicas.
func (g guest) sameFiles() {
	g.Helper()
	node := g.replicated().Node
	var state struct{ Trees map[string]string }
	g.check(json.Unmarshal([]byte(g.onHost(node, "cat /vz/private/.replicas/"+g.ctid+"/state.json")), &state))
	for _, v := range g.record().Spec.AllVolumes() {
		original, err := treetest.Read(g.liveDir(v.Name))
		g.check(err)
		replica, err := treetest.Read(g.dir(node, ".replicas/"+g.ctid+"/trees/"+state.Trees[v.Name]))
		g.check(err)
		for name, e := range replica {
			e.Data = nil // a former original may have zeros where its copy has holes
			replica[name] = e
		}
		g.check(original.Compare(replica, treetest.Options{Xattr: func(name string) bool { return fstree.Carried(name, false) }}))
	}
}
