package backup

import (
	"fmt"
	"strings"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

const fill = "for d in /a /b /cache; do echo %s >$d/f; done; echo %[1]s >/data; chown 33:44 /a/f"

// withVolumes starts a container with the volumes a, b and cache, and writes "one" to each and to the root. b has more parameters.
func (s site) withVolumes(name, node, b string, args ...string) (ctid string) {
	s.run(0, "create "+name+" --ostemplate busybox --cpus 0.5 --ram 64M --diskspace 64M --start --on "+node+
		" --volume a,mp=/a,size=32M --volume b,mp=/b,size=32M"+b+" --volume cache,mp=/cache,size=16M,backup=no", args...)
	s.sh(name, fmt.Sprintf(fill, "one"))
	return s.record(name).CTID
}

// volumesHold checks the root and the three volumes.
func (s site) volumesHold(name, want string) {
	s.t.Helper()
	s.equal("files of "+name, s.sh(name, "echo $(cat /data /a/f /b/f) $(cat /cache/f || echo none) $(stat -c %u:%g /a/f /cache)"), want+" 33:44 0:0")
}

// count has a process append each number to the root, a and b, in this order.
func (s site) count(name string) {
	s.sh(name, `setsid sh -c 'i=0; while :; do i=$((i+1)); for f in /n /a/n /b/n; do echo $i >>$f; done; done' </dev/null >/dev/null 2>&1 &
		until [ -s /b/n ]; do sleep 0.05; done`)
}

// oneInstant checks that the counter's files are as they were at some moment.
func (s site) oneInstant(name string) {
	s.t.Helper()
	var root, a, b int
	_, err := fmt.Sscan(s.sh(name, "for f in /n /a/n /b/n; do wc -l <$f; done"), &root, &a, &b)
	if err != nil || b == 0 || root < a || a < b || root > b+1 {
		s.t.Fatalf("%s has counted to %d, %d and %d: %v", name, root, a, b, err)
	}
}

func testVolumeCopies(s site) {
	s.withVolumes("web", "n1", ",layout=image")
	s.count("web")
	file := s.file("web.tar.zst")
	s.run(0, "backup web --output", file)
	if list := s.host("tar", "-tf", file); !strings.Contains(list, "volumes/b/f\n") || strings.Contains(list, "volumes/cache") {
		s.t.Errorf("the archive has\n%s", list)
	}
	s.run(0, "restore-backup --as restored --on n2 --start", file)
	s.volumesHold("restored", "one one one none")
	s.oneInstant("restored")
	for _, node := range []string{"n1", "n3"} {
		s.run(0, "clone web on-"+node+" --start --on", node)
		s.volumesHold("on-"+node, "one one one one")
		s.oneInstant("on-" + node)
	}
	s.run(0, "stop web --force")
	s.sh("restored", "dd if=/dev/urandom of=/a/large bs=1M count=24")
	for _, node := range []string{"n2", "n3"} {
		s.refused("volume a: its files do not fit", "clone restored small --volume a,size=16M --on", node)
	}
}

// The snapshot is a tree on XFS, and arrives on ext4 as an archive.
func testVolumeSnapshots(s site) {
	ctid := s.withVolumes("web", "n2", "")
	s.sh("web", "echo one >/dev/shm/data")
	s.run(0, "snapshot create web memory --memory")
	s.count("web")
	s.run(0, "snapshot create web files")
	s.run(0, "stop web --force")
	s.run(0, "snapshot create web stopped")
	s.run(0, "snapshot delete web stopped")
	s.awaitFiles("n2", "/vz/snapshots/"+ctid+"/*.tree", 2)
	harness.Check(s.t, s.Lab.Poweroff("n2"))
	s.revive("n2")
	for _, node := range []string{"n2", "n1"} {
		if node != s.record("web").Node {
			s.run(0, "migrate web --to", node)
		}
		s.run(0, "snapshot restore web memory")
		s.volumesHold("web", "one one one one")
		s.holds("web", "one", "one")
		s.sh("web", "[ ! -e /a/n ]; "+fmt.Sprintf(fill, "two"))
		s.run(0, "snapshot restore web files")
		s.volumesHold("web", "one one one one")
		s.oneInstant("web")
		s.sh("web", fmt.Sprintf(fill, "two"))
	}

	s.run(0, "set web --volume later,mp=/later,size=16M")
	s.sh("web", "echo kept >/later/f; echo two >/dev/shm/data")
	s.run(0, "suspend web")
	harness.Check(s.t, s.Lab.Poweroff("n1"))
	s.revive("n1")
	s.run(0, "resume web")
	s.volumesHold("web", "two two two two")
	s.holds("web", "two", "two")
	s.refused("--no-memory", "snapshot restore web memory")
	s.run(0, "snapshot restore web memory --no-memory")
	s.volumesHold("web", "one one one one")
	s.equal("a later volume", s.sh("web", "cat /later/f"), "kept")
}

// A rollback that fails or is cut short leaves all volumes old, or all new.
func testVolumeRollback(s site, b string, args ...string) {
	s.withVolumes("web", "n1", b, args...)
	s.run(0, "snapshot create web one")
	s.sh("web", fmt.Sprintf(fill, "two"))
	s.trap("n1", failpoint.HostLive.Before(), failpoint.Fail) // the root's, which is the last
	s.run(4, "snapshot restore web one")
	s.run(0, "start web")
	s.volumesHold("web", "two two two two")

	s.killedAt(failpoint.HostLive.Before(), 0, "snapshot restore web one")
	s.volumesHold("web", "one one one one")
}
