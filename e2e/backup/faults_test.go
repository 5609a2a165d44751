package backup

import (
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// killedAt runs a command during which the agent of n1 dies at p, and is started again.
func (s site) killedAt(p failpoint.Point, exit int, line string, args ...string) string {
	s.t.Helper()
	trap := s.trap("n1", p, failpoint.Kill)
	wait := s.start(line, args...)
	harness.Check(s.t, trap.Wait(s.ctx))
	s.revive("n1")
	return wait(exit)
}

func (s site) noFile(file string) {
	s.t.Helper()
	if left, _ := filepath.Glob(file + "*"); len(left) > 0 {
		s.t.Fatalf("a failed backup has left %v", left)
	}
}

func testKilled(s site) {
	ctid := s.small("web", "--ipadd", "10.77.1.6/16")
	unharmed := func() {
		s.t.Helper()
		s.awaitRecord("web", "the end of the task", func(c cluster.Container) bool { return !c.Task.Open })
		s.oneCopy(ctid)
		s.holds("web", "one", "one")
		s.sh("web", "ping -c 1 -W 30 10.77.0.1")
		s.awaitFiles("n1", "/vz/private/.tasks", 0)
		s.awaitFiles("n1", "/vz/snapshots/"+ctid, 0)
	}
	file := s.file("web.tar.zst")
	s.contains(s.killedAt(failpoint.HostCapture.Before(), 4, "backup web --output", file), "was lost")
	s.noFile(file)
	unharmed()
	s.contains(s.killedAt(failpoint.HostCapture.Before(), 4, "clone web copy --on n2"), "was lost")
	s.run(3, "show copy")
	unharmed()
	for _, at := range []struct {
		point   failpoint.Point
		command string
	}{
		{failpoint.HostArchive.After(), "snapshot create web a --memory"},
		{failpoint.HostFreeze.After(), "suspend web"},
		{failpoint.HostArchive.Before(), "suspend web"},
	} {
		s.contains(s.killedAt(at.point, 4, at.command), "restarted")
		unharmed()
	}
	// Once the memory is on the disk, the next agent finishes the work.
	for _, p := range []failpoint.Point{failpoint.HostResume.Before(), failpoint.HostAdopt.Before()} {
		s.killedAt(failpoint.HostArchive.After(), 0, "suspend web")
		s.equal("status", s.status("web"), "suspended")
		s.killedAt(p, 0, "resume web")
		unharmed()
	}

	s.run(0, "backup web --output", file)
	const restore = "restore-backup --as copy --ipadd 10.77.1.7/16 --on n1"
	s.contains(s.killedAt(failpoint.HostLive.Before(), 4, restore, file), "was lost")
	s.await("the end of the half-made container", func() error {
		_, err := s.Must(s.ctx, append(strings.Fields(restore), file)...)
		return err
	})
}

// The memory is used up before its processes run, and they die with the agent.
func testKilledInResume(s site) {
	s.small("web")
	s.run(0, "snapshot create web a --memory")
	s.run(0, "suspend web")
	for _, command := range []string{"resume web", "snapshot restore web a --yes"} {
		trap, said := s.trap("n1", failpoint.HostResume.After(), failpoint.Kill), make(chan harness.Result, 1)
		go func() {
			r, _ := s.CLI(s.ctx, strings.Fields(command)...)
			said <- r
		}()
		harness.Check(s.t, trap.Wait(s.ctx))
		s.revive("n1")
		s.contains((<-said).Stderr, "booted from its disk")
		s.holds("web", "one", "none")
		s.equal("the warning after "+command, s.record("web").Warning.Diagnostic.Code, cluster.CodeMemoryLost)
	}
}

// Wherever the swap of the roots is interrupted, the next agent finishes it.
func testKilledInRestore(s site, layout []string) {
	ctid := s.small("web", layout...)
	s.run(0, "snapshot create web a --memory")
	for _, p := range []failpoint.Point{failpoint.HostRetire.Before(), failpoint.HostLive.Before(), failpoint.HostLive.After()} {
		s.sh("web", "echo two >/data; echo two >/dev/shm/data")
		s.killedAt(p, 0, "snapshot restore web a")
		s.holds("web", "one", "one")
	}
	s.sh("web", "echo two >/data")
	trap := s.trap("n1", failpoint.HostLive.Before(), failpoint.Hold)
	wait := s.start("snapshot restore web a")
	harness.Check(s.t, trap.Wait(s.ctx))
	harness.Check(s.t, s.Lab.Poweroff("n1"))
	s.revive("n1")
	wait(0)
	s.holds("web", "one", "one")
	s.oneCopy(ctid)
}

func testFullDisk(s site) {
	ctid := s.small("web")
	s.sh("web", "head -c 60000000 /dev/urandom >/big; head -c 20000000 /dev/urandom >/dev/shm/big; sync")
	s.run(0, "snapshot create web a")
	file, other := s.file("web.tar.zst"), s.file("other.tar.zst")
	s.run(0, "backup web --output", file)
	s.sh("web", "echo two >/data")

	filler, err := os.Create(s.path("n1", "/vz/filler"))
	harness.Check(s.t, err)
	defer os.Remove(filler.Name())
	defer filler.Close()
	var size int64
	for _, free := range []int64{72 << 20, 1 << 20} { // it runs out halfway; it cannot begin
		var fs unix.Statfs_t
		harness.Check(s.t, unix.Syncfs(int(filler.Fd()))) // ext4 frees blocks at its next commit
		harness.Check(s.t, unix.Fstatfs(int(filler.Fd()), &fs))
		size += int64(fs.Bavail)*fs.Bsize - free
		harness.Check(s.t, unix.Fallocate(int(filler.Fd()), 0, 0, size))
		for _, command := range []string{"backup web --output " + other, "snapshot create web b", "snapshot restore web a", "suspend web",
			"restore-backup --as copy --on n1 " + file} {
			s.refused("the disk is full", command)
		}
		s.noFile(other)
		s.run(3, "show copy")
		s.holds("web", "two", "one")
	}
	s.run(0, "snapshot delete web a")
	s.awaitFiles("n1", "/vz/snapshots/"+ctid, 0)

	// The client's disk.
	harness.Check(s.t, filler.Truncate(0))
	small := s.t.TempDir()
	harness.Check(s.t, unix.Mount("tmpfs", small, "tmpfs", 0, "size=1m"))
	defer func() { harness.Check(s.t, unix.Unmount(small, 0)) }()
	s.refused("no space left", "backup web --output", filepath.Join(small, "web.tar.zst"))
	s.noFile(filepath.Join(small, "web"))
	s.awaitRecord("web", "the end of the task", func(c cluster.Container) bool { return !c.Task.Open })
	s.holds("web", "two", "one")
}

// A task and everything else that changes a container exclude each other. An evacuation waits.
func testExclusion(s site) {
	s.small("web")
	s.run(0, "snapshot create web a")
	file := s.file("web.tar.zst")
	tasks := []string{"backup web --output " + file, "snapshot create web c", "snapshot restore web a", "snapshot delete web a", "suspend web", "clone web copy"}

	trap := s.trap("n1", failpoint.SourceRound.Before(), failpoint.Hold)
	migrate := s.start("migrate web --to n2")
	harness.Check(s.t, trap.Wait(s.ctx))
	for _, command := range tasks {
		s.refused("migration", command)
	}
	harness.Check(s.t, trap.Release())
	migrate(0)

	trap = s.trap("n2", failpoint.HostCapture.Before(), failpoint.Hold)
	backup := s.start("backup web --output", file)
	harness.Check(s.t, trap.Wait(s.ctx))
	for _, command := range append(tasks, "migrate web --to n1", "destroy web --force", "stop web", "set web --ram 128M") {
		s.refused("its backup is under way", command)
	}
	cancel := s.start("cancel web")
	s.contains(backup(4), "cancelled")
	harness.Check(s.t, trap.Release())
	cancel(0)
	s.noFile(file)

	trap = s.trap("n2", failpoint.HostArchive.Before(), failpoint.Hold)
	s.run(0, "snapshot create web b --detach --op-key snapshot-b")
	harness.Check(s.t, trap.Wait(s.ctx))
	s.run(0, "evacuate n2 --detach")
	if c := s.record("web"); c.Migration != "" {
		s.t.Errorf("migration %s has begun during a snapshot", c.Migration)
	}
	harness.Check(s.t, trap.Release())
	s.contains(s.run(0, "job wait snapshot-b"), "has the snapshot b")
	s.awaitRecord("web", "the evacuation", func(c cluster.Container) bool { return c.Node != "n2" && c.Migration == "" })
	s.holds("web", "one", "one")
	s.run(0, "snapshot restore web b")
}

// A stream ends with its leader, and unlocks the container. A snapshot goes on under the next leader.
func testLeaderKilled(s site) {
	s.small("web")
	during := func(p failpoint.Point, exit int, line string, args ...string) {
		var status cluster.Status
		harness.Check(s.t, s.JSON(s.ctx, &status, "status"))
		trap := s.trap("n1", p, failpoint.Hold)
		wait := s.start(line, args...)
		harness.Check(s.t, trap.Wait(s.ctx))
		harness.Check(s.t, s.Lab.KillNow(status.Leader))
		s.await("the start of "+status.Leader, func() error { return s.Lab.Start(status.Leader) })
		harness.Check(s.t, trap.Release())
		wait(exit)
		s.awaitRecord("web", "the end of the task", func(c cluster.Container) bool { return !c.Task.Open })
		s.holds("web", "one", "one")
	}
	file := s.file("web.tar.zst")
	during(failpoint.HostCapture.Before(), 5, "backup web --output", file)
	s.noFile(file)
	during(failpoint.HostArchive.Before(), 0, "snapshot create web a")
	s.equal("snapshots", s.run(0, "snapshot list web -1"), "a")
}
