package hostcheck

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/container"
	"github.com/vzcluster/vzcluster/pkg/node/volume"
)

// nearest returns dir and its file system, or the parent in which the agent will create it.
func nearest(dir string) (_ string, st unix.Statfs_t, err error) {
	for err = unix.Statfs(dir, &st); errors.Is(err, unix.ENOENT); err = unix.Statfs(dir, &st) {
		dir = filepath.Dir(dir)
	}
	return dir, st, err
}

func dataDir(dir string) Result {
	_, st, err := nearest(dir)
	if err != nil {
		return fail(dir+": "+err.Error(), "choose another --data-dir")
	}
	if st.Flags&(unix.ST_RDONLY|unix.ST_NOEXEC|unix.ST_NOSUID) != 0 {
		return fail(dir+" is mounted ro, noexec or nosuid", "remount it with rw,exec,suid, or choose another --data-dir")
	}
	return ok(fmt.Sprintf("%s has %d GiB free", dir, st.Bavail*uint64(st.Bsize)>>30))
}

func runDir(dir string) Result {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) == nil && st.Type == unix.TMPFS_MAGIC {
		return ok(dir + " is on a tmpfs")
	}
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		return fail(dir+" is neither empty nor on a tmpfs", "stop all containers and the agent, then empty it")
	}
	return ok("the agent mounts a tmpfs at " + dir)
}

func storage(cfg container.Config, name string) Result {
	if err := volume.CheckMounted(cfg.Storage[name], cfg.StorageMarker(name)); err != nil {
		return fail(err.Error(), "mount it; a running agent notices within a minute")
	}
	if err := fstree.CheckFolding(cfg.Storage[name]); err != nil {
		return fail(err.Error(), "export another file system; on ZFS: "+zfsCreate)
	}
	return ok(cfg.Storage[name])
}

// device does not open the device: that would arm a watchdog.
func device(path, remedy string) Result {
	if fi, err := os.Stat(path); err != nil || fi.Mode()&os.ModeCharDevice == 0 {
		return fail(path+" is missing or not a device", remedy)
	}
	return ok(path)
}
