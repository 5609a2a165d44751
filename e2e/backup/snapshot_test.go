package backup

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// Redis, which saves nothing, keeps its data through a suspension with a power failure, and through a snapshot that has followed a migration.
func testRedis(s site, layout []string) {
	r, err := s.Redis(s.ctx, "redis", "10.77.1.1", "n1", 24, append(layout, "--diskspace", "300M")...)
	harness.Check(s.t, err)
	digest := func() string {
		d, err := r.DigestWithoutCounter(s.ctx)
		harness.Check(s.t, err)
		return d
	}
	want := digest()
	s.sh("redis", "echo unsynced >/data")
	s.run(0, "suspend redis")
	ctid := s.record("redis").CTID
	if copies, err := s.KernelCopies(ctid); err != nil || len(copies) > 0 {
		s.t.Fatalf("a suspended container has processes: %v %v", copies, err)
	}
	harness.Check(s.t, s.Lab.Poweroff("n1"))
	s.revive("n1")
	s.equal("status", s.status("redis"), "suspended")
	s.refused("suspended", "set redis --ram 1G")
	s.run(0, "resume redis")
	s.equal("after the resume", digest()+s.sh("redis", "cat /data"), want+"unsynced")
	s.awaitFiles("n1", "/vz/snapshots/"+ctid, 0)

	s.sh("redis", "redis-server --port 0 --unixsocket /var/socket --daemonize yes; until redis-cli -s /var/socket ping; do sleep 0.1; done")
	probe, err := r.Probe(s.ctx)
	harness.Check(s.t, err)
	defer probe.Kill()
	s.run(0, "snapshot create redis full --memory")
	_, err = probe.Stop() // its one connection has lived through the snapshot
	harness.Check(s.t, err)
	s.sh("redis", "redis-cli flushall; echo later >/data")
	s.run(0, "migrate redis --to n2")
	s.run(0, "snapshot restore redis full")
	s.equal("after the restore", digest()+s.sh("redis", "cat /data"), want+"unsynced")
	s.equal("a socket in its root", s.sh("redis", "redis-cli -s /var/socket ping"), "PONG")
}

func testSnapshots(s site, layout []string) {
	ctid := s.small("web", append(layout, "--ipadd", "10.77.1.2/16")...)
	s.run(0, "snapshot create web files --description", "before the upgrade")
	s.run(0, "snapshot create web memory --memory")
	s.refused("already", "snapshot create web files")
	s.contains(s.run(0, "snapshot list web"), "before the upgrade")
	s.run(3, "snapshot restore web nothing")
	for _, step := range [][2]string{{"memory", "one"}, {"files", "none"}, {"memory", "one"}, {"memory --no-memory", "none"}} {
		s.sh("web", "echo two >/data; echo two >/dev/shm/data; touch /new")
		name := "after-" + strings.ReplaceAll(step[0], " ", "")
		s.run(0, "set web --hostname", name)
		s.run(0, "snapshot restore web "+step[0])
		s.equal("its names", s.sh("web", "echo $(hostname) $(cat /etc/hostname) $(hostname -i)"), name+" "+name+" 10.77.1.2")
		s.holds("web", "one", step[1])
		s.sh("web", "[ ! -e /new ]")
	}

	// A suspended container moves with its memory and its snapshots, and leaves none behind.
	s.sh("web", "echo two >/data; echo two >/dev/shm/data")
	s.run(0, "suspend web")
	s.refused("suspended already", "suspend web")
	s.trap("n2", failpoint.TargetSync.Before(), failpoint.Fail)
	s.run(4, "migrate web --to n2")
	s.awaitFiles("n2", "/vz/snapshots", 0)
	s.run(0, "migrate web --to n2")
	s.awaitFiles("n1", "/vz/snapshots", 0)
	s.run(0, "start web")
	s.holds("web", "two", "two")

	s.run(0, "suspend web")
	s.run(0, "stop web --force")
	s.refused("not suspended", "resume web")
	s.refused("no memory", "snapshot create web stopped --memory")
	s.run(0, "snapshot create web stopped")
	s.run(0, "snapshot restore web files")
	s.equal("status", s.status("web"), "stopped")
	s.run(0, "snapshot restore web stopped")
	s.run(0, "start web")
	s.holds("web", "two", "none")

	s.run(0, "snapshot delete web memory")
	s.equal("snapshots", s.run(0, "snapshot list web -1 -s name"), "files\nstopped")
	s.awaitFiles("n2", "/vz/snapshots/"+ctid, 2)
}

// A damaged archive is found before the container is touched, or any of its processes restored.
func testDamagedSnapshots(s site) {
	ctid := s.small("web")
	flip := func(name string) {
		file := filepath.Join(s.path("n1", "/vz/snapshots"), ctid, name)
		b, err := os.ReadFile(file)
		harness.Check(s.t, err)
		b[len(b)/2] ^= 1
		harness.Check(s.t, os.WriteFile(file, b, 0o600))
	}
	s.run(0, "snapshot create web a --memory")
	s.sh("web", "echo two >/data; echo two >/dev/shm/data")
	id := s.record("web").Snapshots[0].ID
	for _, name := range []string{cluster.RootFile(id), cluster.MemoryFile(id)} {
		flip(name)
		s.refused("damaged", "snapshot restore web a")
		s.holds("web", "two", "two")
		flip(name)
	}
	s.run(0, "suspend web")
	image := cluster.MemoryFile(s.record("web").Suspended.ID)
	flip(image)
	s.refused("damaged", "resume web")
	flip(image)
	s.run(0, "resume web")
	s.holds("web", "two", "two")

	session := s.start("exec web -- sh -c", "touch /entered; until [ -e /leave ]; do sleep 0.1; done")
	s.sh("web", "until [ -e /entered ]; do sleep 0.1; done")
	s.refused("exec session", "suspend web")
	s.sh("web", "touch /leave")
	session(0)
}

// On shared storage, snapshots follow a failover, which ends a task of the dead node.
func testFailover(s site) {
	ctid := s.small("web", "--storage", "shared", "--ha", "yes")
	s.run(0, "snapshot create web a --memory")
	s.run(0, "suspend web")
	s.run(0, "resume web")
	s.sh("web", "echo two >/data")
	trap := s.trap("n1", failpoint.HostArchive.Before(), failpoint.Hold)
	suspend := s.start("suspend web")
	harness.Check(s.t, trap.Wait(s.ctx))
	harness.Check(s.t, s.Lab.Poweroff("n1"))
	s.contains(suspend(4), "n1 died")
	s.awaitRecord("web", "the failover", func(c cluster.Container) bool { return c.Node == "n2" && c.State == cluster.ContainerRunning })
	s.holds("web", "two", "none")
	s.run(0, "snapshot restore web a")
	s.holds("web", "one", "one")
	s.revive("n1")
	s.oneCopy(ctid)
}

func (s site) oneCopy(ctid string) {
	s.t.Helper()
	_, err := s.OneCopy(s.ctx, ctid, 3*time.Minute)
	harness.Check(s.t, err)
}

// A process that depends on an inode number can be suspended, but neither moved then nor saved in a snapshot.
func testBlockers(s site) {
	s.small("web")
	s.sh("web", `printf 'SQLite format 3\0' >/db; truncate -s 4096 /db; sync; setsid sleep 9999 3<>/db </dev/null >/dev/null 2>&1 &
		until pidof sleep; do :; done`)
	s.refused("SQLite", "snapshot create web a --memory")
	inode := s.sh("web", "stat -c %i /db")
	s.run(0, "suspend web")
	s.refused("SQLite", "migrate web --to n2")
	s.run(0, "resume web")
	s.equal("its inode", s.sh("web", "stat -Lc %i /proc/$(pidof sleep)/fd/3"), inode)
}
