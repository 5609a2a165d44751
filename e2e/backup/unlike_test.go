package backup

import "github.com/vzcluster/vzcluster/e2e/lab"

// On each file system a container is suspended, gets a snapshot and a backup. Both are restored on the next one.
func testFileSystems(s site, layout []string) {
	s.small("web", layout...)
	for _, node := range []string{"n1", "n2", "n3"} {
		next, file := lab.NextNode(node, 3), s.file("web.tar.zst")
		s.sh("web", "echo "+node+" | tee /data >/dev/shm/data")
		s.run(0, "suspend web")
		s.run(0, "resume web")
		s.run(0, "snapshot create web a --memory")
		s.run(0, "backup web --output", file)
		s.sh("web", "echo later | tee /data >/dev/shm/data")
		s.run(0, "migrate web --to", next)
		s.holds("web", "later", "later")
		s.run(0, "snapshot restore web a")
		s.holds("web", node, node)
		s.run(0, "snapshot delete web a")
		s.run(0, "restore-backup --as copy --start --on", next, file)
		s.holds("copy", node, "none")
		s.run(0, "destroy copy --force")
	}
}
