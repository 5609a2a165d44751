package replica

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// mapFile starts a process that maps /mapped and stores "b" to it. It returns when the file's time stamp is old enough to be believed.
func (g guest) mapFile() {
	if out, err := exec.Command("cc", "-static", "-pthread", "-o", g.liveDir("")+"/writer", "../../pkg/migrate/rootsync/testdata/writer.c").CombinedOutput(); err != nil {
		g.Fatalf("%v: %s", err, out)
	}
	g.sh("printf a >/mapped; mkfifo /dev/shm/words; setsid /writer /mapped <>/dev/shm/words >/dev/null 2>&1 &\n" +
		"echo open map store >/dev/shm/words; until grep -q b /mapped; do sleep 0.05; done; sleep 1.1")
}

// storeAgain stores "c" to the page that is still dirty, and ends the mapping, but keeps the descriptor.
const storeAgain = "echo store msync unmap >/dev/shm/words; while grep -q /mapped /proc/$(pidof writer)/maps; do sleep 0.05; done"

// storeDuring makes the second store when a command has come to a point.
func (g guest) storeDuring(p failpoint.Point, command string) {
	trap := g.hold("n1", p, 1)
	done := make(chan error, 1)
	go func() {
		_, err := c.Must(g.ctx, strings.Fields(command)...)
		done <- err
	}()
	g.reach(trap)
	g.onHost("n1", strings.ReplaceAll(storeAgain, "/dev/shm", "/proc/$(pidof writer)/root/dev/shm"))
	g.check(trap.Release())
	g.check(<-done)
}

func (g guest) hasLastStore() {
	g.Helper()
	if got := g.sh("cat /mapped"); got != "c" {
		g.Errorf("the guest reads %q", got)
	}
}

func TestStoreReachesTheReplica(t *testing.T) {
	g := create(t, small+"--replica n2 --replica-interval 1s")
	g.mapFile()
	g.replicated()
	pass := g.hold("n1", failpoint.ReplicaSend.Before(), 1)
	g.reach(pass)
	g.sh(storeAgain)
	g.check(pass.Release())
	g.sameFiles()
	g.run("migrate ct --to n2")
	g.hasLastStore()
}

func TestStoreBetweenRoundsMigrates(t *testing.T) {
	g := create(t, small)
	g.mapFile()
	g.storeDuring(failpoint.SourceRound.After(), "migrate ct --to n2")
	g.hasLastStore()

	// Nothing would tell of these.
	for _, word := range []string{"ext4-swap", "xfs-swap"} {
		if out := g.sh("echo open " + word + " | /writer /mapped 2>&1 || true"); !strings.Contains(out, "not permitted") {
			t.Errorf("%s: %q", word, out)
		}
	}
}

func TestChangeOnTheReplicasHost(t *testing.T) {
	for _, test := range []struct{ layout, node string }{{"image", "n2"}, {"dir", "n3"}} {
		t.Run(test.layout, func(t *testing.T) {
			g := create(t, small+"--replica-interval 1s --layout "+test.layout+" --replica "+test.node)
			g.sh("mkdir /d; echo f >/d/f")
			g.replicated()
			g.check(c.Lab.Cut(g.ctx, []string{"n1"}, []string{test.node}))
			g.onHost(test.node, "rm /vz/private/.replicas/"+g.ctid+"/trees/*/d/f")
			g.awaitStatus(func(s cluster.ReplicaStatus) bool { return !s.Ready && strings.Contains(s.Problem, "another program") })
			g.check(c.Lab.Heal(g.ctx))
			g.sameFiles()
		})
	}
}

func TestChangedReplicaStartsOnlyByName(t *testing.T) {
	g := create(t, small+"--replica-interval 1s --replica n2")
	g.sh("mkdir /d; echo f >/d/f; echo g >/d/g")
	g.replicated()
	g.check(c.Lab.Poweroff("n1"))
	defer g.boot("n1")
	g.onHost("n2", "rm /vz/private/.replicas/"+g.ctid+"/trees/*/d/f")
	g.awaitNode("n1", cluster.NodeOffline)
	if out, err := c.Must(g.ctx, "failover", "ct", "--host-is-off"); err == nil || !strings.Contains(err.Error(), "may be damaged") {
		t.Errorf("%s: %v", out, err)
	}
	g.run("failover ct --from replica --host-is-off")
	if got := g.sh("cat /d/*"); strings.TrimSpace(got) != "g" || !strings.Contains(g.record().Failover.Data, "another program") {
		t.Errorf("%q, after a failover with %s", got, g.record().Failover.Data)
	}
}

func TestStoreBeforeTheFreezeIsInASnapshot(t *testing.T) {
	g := create(t, small+"--layout image")
	g.mapFile()
	g.storeDuring(failpoint.HostFreeze.Before(), "snapshot create ct one")
	g.run("stop ct --force")
	g.run("snapshot restore ct one --yes")
	g.run("start ct")
	g.hasLastStore()
}
