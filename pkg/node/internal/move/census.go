package move

import (
	"bytes"
	"os"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
)

// Census implements [migrate.CensusTaker]. What ends while it is counted is left out.
func (e *Engine) Census(a migrate.Attempt) (c migrate.Census, err error) {
	m, err := e.boxes.Cgroups().Manager(a.Container)
	if err != nil {
		return c, err
	}
	pids, err := cgroup.Pids(m)
	namespaces, sockets := map[string]bool{}, map[string]bool{}
	for _, pid := range pids {
		dir := "/proc/" + strconv.Itoa(pid) + "/"
		ns, err := os.Readlink(dir + "ns/mnt")
		if err != nil {
			continue
		}
		if !namespaces[ns] {
			namespaces[ns] = true
			c.Mounts += countLines(dir + "mountinfo")
		}
		threads, _ := os.ReadDir(dir + "task")
		descriptors, _ := os.ReadDir(dir + "fd")
		c.Processes++
		c.Threads += len(threads)
		c.Descriptors += len(descriptors)
		c.Mappings += countLines(dir + "maps")
		for _, fd := range descriptors {
			if link, _ := os.Readlink(dir + "fd/" + fd.Name()); strings.HasPrefix(link, "socket:") {
				sockets[link] = true
			}
		}
	}
	c.MountNamespaces, c.Sockets = len(namespaces), len(sockets)
	return c, err
}

// countLines does not keep the file, whose size the guest decides.
func countLines(file string) (lines int) {
	f, err := os.Open(file)
	if err != nil {
		return 0
	}
	defer f.Close()
	var buf [8192]byte
	for err == nil {
		var n int
		n, err = f.Read(buf[:])
		lines += bytes.Count(buf[:n], []byte{'\n'})
	}
	return lines
}
