package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// sharesBlocks tells whether another file has the first extent of this one.
func (s site) sharesBlocks(file string) bool {
	const fiemap, syncFirst, shared = 0xc020660b, 1, 0x2000 // linux/fiemap.h
	f, err := os.Open(file)
	harness.Check(s.t, err)
	defer f.Close()
	m := struct {
		start, length          uint64
		flags, mapped, room, _ uint32
		_                      [5]uint64
		extentFlags            uint32
		_                      [3]uint32
	}{length: 1 << 40, flags: syncFirst, room: 1}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fiemap, uintptr(unsafe.Pointer(&m))); errno != 0 {
		s.t.Fatal(errno)
	}
	return m.mapped == 1 && m.extentFlags&shared != 0
}

// Copies on one node share their blocks with the original.
func testReflinks(s site, node string) {
	s.run(0, "create web --ostemplate busybox --cpus 0.1 --ram 64M --diskspace 32M --start --on", node)
	sum := s.sh("web", "mkdir /a; dd if=/dev/urandom of=/a/large bs=1M count=8 2>/dev/null; md5sum /a/large")
	shares := func(what, path string) {
		s.t.Helper()
		if !s.sharesBlocks(s.path(node, path)) {
			s.t.Errorf("%s has blocks of its own", what)
		}
	}
	live := func(name string) string { return "/vz/private/" + s.record(name).CTID + "/a/large" }

	trap := s.trap(node, failpoint.HostCapture.After(), failpoint.Hold)
	wait := s.start("backup web --output", s.file("web.tar.zst"))
	harness.Check(s.t, trap.Wait(s.ctx))
	shares("a backup's staging copy", live("web"))
	harness.Check(s.t, trap.Release())
	wait(0)

	s.run(0, "clone web twin --start --on", node)
	shares("a clone", live("twin"))
	s.equal("the clone's file", s.sh("twin", "md5sum /a/large"), sum)

	s.run(0, "snapshot create web one")
	c := s.record("web")
	dir := filepath.Join("/vz/snapshots", c.CTID)
	shares("a snapshot", fmt.Sprintf("%s/%d.tree/rootfs/a/large", dir, c.Snapshots[0].ID))
	if _, err := os.Stat(s.path(node, filepath.Join(dir, cluster.RootFile(c.Snapshots[0].ID)))); err == nil {
		s.t.Error("the snapshot has an archive, too")
	}
	s.sh("web", "dd if=/dev/zero of=/a/large bs=1M count=1 conv=notrunc")
	s.run(0, "snapshot restore web one")
	s.equal("after the rollback", s.sh("web", "md5sum /a/large"), sum)
	shares("a rollback", live("web"))
	s.run(0, "stop web --force")
	s.run(0, "snapshot create web stopped")
	s.run(0, "snapshot delete web one")
	s.awaitFiles(node, dir+"/*.tree", 1)
	s.awaitFiles(node, dir, 1)
	s.run(0, "migrate web --to n1")
	s.run(0, "snapshot restore web stopped")
	s.run(0, "start web")
	s.equal("from the archive that the tree became", s.sh("web", "md5sum /a/large"), sum)
}
