package replica

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/disktest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

const (
	bulk = "dd if=/dev/urandom of=/bulk bs=1M count=40; "
	// writer counts in /a and then in /v/b, in place. At every instant /a is at most one ahead.
	writer = `setsid sh -c 'i=1000000000; while [ ! -e /dev/shm/stop ]; do i=$((i+1)); echo $i 1<>/a; echo $i 1<>/v/b; usleep 200; done; touch /dev/shm/stopped' </dev/null >/dev/null 2>&1 &
until [ -s /v/b ]; do sleep 0.05; done`
	stopWriter = "touch /dev/shm/stop; until [ -e /dev/shm/stopped ]; do sleep 0.05; done"
	oneInstant = "d=$(($(cat /a) - $(cat /v/b))); echo $d >&2; [ $d = 0 ] || [ $d = 1 ]"
)

// cheaply moves the container live, and fails if its bulk was sent.
func (g guest) cheaply(command string) {
	g.Helper()
	g.sh("touch /dev/shm/live")
	from := g.record().Node
	g.run(command)
	var all []cluster.Migration
	g.check(c.JSON(g.ctx, &all, "history", "ct"))
	last := slices.MaxFunc(all, func(a, b cluster.Migration) int { return a.Created.Compare(b.Created) })
	if g.sh("rm /dev/shm/live"); g.record().Node == from || last.Stats.RootfsBytes > 2<<20 {
		g.Fatalf("%s: %+v", command, last.Stats)
	}
}

func TestRoundsAndMoves(t *testing.T) {
	for _, test := range []struct{ root, volume, node string }{{"image", "dir", "n2"}, {"dir", "image", "n3"}} {
		t.Run(test.root, func(t *testing.T) {
			g := create(t, small+fmt.Sprintf("--layout %s --volume v,mp=/v,size=64M,layout=%s", test.root, test.volume))
			g.sh(bulk + "mkdir /d; echo x >/d/x; ln /d/x /y; " + writer)
			g.run("set ct --replica-interval 1s --replica", test.node)
			g.replicated()
			g.sh("mv /bulk /d/bulk; rm /y; echo z | dd of=/d/bulk bs=1 seek=9999999 conv=notrunc")
			g.run("backup ct --output", filepath.Join(t.TempDir(), "ct.tar.zst"))
			g.run("migrate ct --rehearse --to", test.node)
			g.cheaply("migrate ct --to " + test.node)
			if s := g.replicated(); s.Node != "n1" {
				t.Fatalf("the old copy is not the replica: %+v", s)
			}
			g.cheaply("migrate ct --to n1")
			g.sh(stopWriter)
			g.sameFiles()

			freeze := g.hold("n1", failpoint.HostFreeze.Before(), 1)
			g.replicated()
			if freeze.Reached() {
				t.Error("an idle container was frozen")
			}
			g.check(freeze.Release())
		})
	}
}

func TestVolumesChange(t *testing.T) {
	g := create(t, small+"--replica n2 --replica-interval 1s")
	g.run("snapshot create ct before")
	g.sh("echo new >/new")
	g.replicated()
	g.run("stop ct --force")
	g.run("snapshot restore ct before --yes")
	g.sameFiles()
	g.run("set ct --layout image")
	g.run("set ct --volume v,mp=/v,size=32M")
	g.run("start ct")
	g.sh("echo v >/v/v")
	g.sameFiles()
	g.run("set ct --replica n3")
	g.sameFiles()
	g.awaitNone("n2", ".replicas/*")
	g.run("set ct --replica none")
	g.awaitNone("n3", ".replicas/*")
}

func TestPreparedEvacuation(t *testing.T) {
	g := create(t, small+"--layout image")
	g.sh(bulk)
	g.run("evacuate n1 --prepare")
	g.cheaply("evacuate n1")
	g.check(c.Lab.Poweroff("n1"))
	sum := g.sh("echo away | dd of=/bulk bs=1 seek=777777 conv=notrunc; md5sum /bulk")
	g.boot("n1")
	g.cheaply("restore n1")
	if now := g.sh("md5sum /bulk"); now != sum {
		t.Errorf("%s, want %s", now, sum)
	}
	for _, n := range nodes {
		g.awaitNone(n, ".replicas/*")
	}
}

// Neither a replica's node that hangs nor an agent that dies in the freeze leaves the original frozen.
func TestOriginalRunsOn(t *testing.T) {
	g := create(t, small+"--volume v,mp=/v,size=32M --replica n2 --replica-interval 1s")
	g.sh(writer)
	g.replicated()
	capture := g.hold("n1", failpoint.HostCapture.Before(), 1)
	g.reach(capture)
	g.check(c.Lab.Cut(g.ctx, []string{"n1"}, []string{"n2"}))
	g.check(capture.Release())
	const counts = "a=$(cat /a); while [ $a = $(cat /a) ]; do sleep 0.05; done"
	g.sh(counts)
	capture = g.hold("n1", failpoint.HostCapture.Before(), 1)
	g.check(c.Lab.Heal(g.ctx))
	g.reach(capture)
	g.check(c.Lab.KillNow("n1"))
	g.boot("n1")
	g.sh(counts + "; " + stopWriter)
	g.sameFiles()
}

// A session's own process is interrupted by several freezes, and its timeouts end all the same.
func TestTimeoutsOutlastFreezes(t *testing.T) {
	g := create(t, small+"--volume v,mp=/v,size=32M --replica n2 --replica-interval 1s")
	if out, err := exec.Command("cc", "-static", "-o", g.liveDir("")+"/timeouts", "testdata/timeouts.c").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	g.sh(writer)
	g.awaitStatus(func(s cluster.ReplicaStatus) bool { return s.Last.Pause > 0 })
	g.run("exec ct -- /timeouts")
}

func TestFullDisk(t *testing.T) {
	g := create(t, small+"--layout image --replica n2 --replica-interval 1s")
	g.replicated()
	free := g.fillDisk("n2")
	g.sh(bulk)
	if s := g.awaitStatus(func(s cluster.ReplicaStatus) bool { return s.Fault == cluster.ReplicaDiskFull }); !s.Ready {
		t.Errorf("the last complete round is lost: %+v", s)
	}
	if r, err := c.CLI(g.ctx, "verify"); err != nil || !strings.Contains(r.Stdout, "replica-disk-full") {
		t.Errorf("verify: %+v, %v", r, err)
	}
	g.staysFull()
	g.sh("echo still >/here")
	free()
	g.sameFiles()
}

// The image fails, and the round cannot be rolled back until there is room.
func TestDiskFillsDuringRound(t *testing.T) {
	g := create(t, small+"--layout image --replica n2 --replica-interval 1s")
	const write = "for i in $(seq 30); do dd if=/dev/urandom of=/d/$i bs=64k count=4 conv=notrunc; done; "
	const digest = "set -e; test ! -e /bulk; for i in $(seq 30); do dd if=/d/$i of=/read bs=64k iflag=direct status=none; md5sum </read; done" // not from the cache
	g.sh("mkdir /d; " + write)
	want := g.sh(digest)
	g.replicated()
	sending := g.hold("n1", failpoint.ReplicaSend.Before(), 1)
	g.reach(sending)
	g.sh(write + bulk + "rm /d/1")
	syncing := g.hold("n2", failpoint.ReplicaSync.Before(), 1)
	g.check(sending.Release())
	g.reach(syncing)
	free := g.fillDisk("n2")
	g.check(syncing.Release())
	g.awaitStatus(func(s cluster.ReplicaStatus) bool { return s.Fault != "" })
	g.staysFull()
	g.check(c.Lab.Poweroff("n1"))
	defer g.boot("n1")
	free()
	g.awaitNode("n1", cluster.NodeOffline)
	_, err := c.Must(g.ctx, "failover", "ct", "--host-is-off")
	g.check(err)
	if got := g.sh(digest); got != want {
		t.Errorf("the last complete round had %s, the copy has %s", want, got)
	}
}

// fillDisk keeps a node's disk full until free is called.
func (g guest) fillDisk(node string) (free func()) {
	filler, err := disktest.NewFiller(c.Lab.DiskPath(node, "filler"))
	g.check(err)
	filler.Blocks = true
	g.check(filler.Fill())
	stop := filler.Keep(5 * time.Millisecond)
	free = sync.OnceFunc(func() { g.check(errors.Join(stop(), filler.Close())) })
	g.Cleanup(free)
	return free
}

// staysFull watches several rounds, of which the later ones fail inside the image.
func (g guest) staysFull() {
	g.Helper()
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if s := g.awaitStatus(func(cluster.ReplicaStatus) bool { return true }); s.Fault != cluster.ReplicaDiskFull || !s.Ready {
			g.Fatalf("with a full disk and a complete round: %+v", s)
		}
	}
}
