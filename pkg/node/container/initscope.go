package container

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer"
)

// initScope is the cgroup that systemd moves itself to. On cgroup v2 exec uses it from the start: with a process in its root cgroup, a booting systemd
// cannot enable controllers, and silently runs all services without their limits.
const initScope = "init.scope"

// makeInitScope creates that cgroup as if the container's root had done it.
func makeInitScope(cgroup string, owner int) error {
	if !cgroups.IsCgroup2UnifiedMode() {
		return nil
	}
	dir := filepath.Join(cgroup, initScope)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		err = errors.Join(err, os.Chown(filepath.Join(dir, f.Name()), owner, owner))
	}
	return errors.Join(err, os.Chown(dir, owner, owner))
}

// execCgroup is the SubCgroupPaths of a process that joins a container.
func execCgroup(lc *libcontainer.Container) map[string]string {
	if cgroups.IsCgroup2UnifiedMode() && isDir(filepath.Join(cgroupMount, lc.Config().Cgroups.Path, initScope)) {
		return map[string]string{"": initScope}
	}
	return nil
}
