package sandbox

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// BlockerShared is the code of what only keeps two hosts from using the same files.
const BlockerShared = "shared-storage"

// SharedBlockers finds what cannot be restored while the source still stands there, frozen, on the same files.
func (b *Box) SharedBlockers(g *carry.Guest) []cluster.Blocker {
	for mountPoint, dir := range b.shared() {
		d := sharedDir{g: g, host: dir, mountPoint: mountPoint}
		err := os.NewSyscallError("statx "+dir, unix.Statx(unix.AT_FDCWD, dir, unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID, &d.st))
		if err == nil {
			err = cmp.Or(d.checkLocks(), d.checkSockets())
		}
		if err != nil {
			return []cluster.Blocker{{Code: BlockerShared, Reason: err.Error(), Remedy: "keep it on a tmpfs, or " + carry.RestartRemedy}}
		}
	}
	return nil
}

// sharedDir is a directory of the host that another host has too.
type sharedDir struct {
	g                *carry.Guest
	host, mountPoint string
	st               unix.Statx_t
}

// checkLocks finds a lock, for which a restore would wait as long as the source lives.
func (d sharedDir) checkLocks() error {
	return d.g.EachFile("/", func(f carry.File) error {
		st, err := f.Stat()
		if err != nil || !d.onDevice(st) {
			return nil // it may be closed
		}
		if !f.HasLock() || !d.holds(f.Process, f.Link, st) {
			return nil
		}
		return fmt.Errorf("process %d holds a lock on %s, which is on shared storage: the target could not take it before this host releases it", f.Process.PID, f.Link)
	})
}

// checkSockets finds a socket, which a restore makes anew. After an aborted migration the container would be left with the wrong one.
func (d sharedDir) checkSockets() error {
	return d.g.EachSocket(func(s *carry.Socket) bool { return s.Family == unix.AF_UNIX }, func(s *carry.Socket, fd int) error {
		file, err := carry.OpenSocketFile(fd)
		if err != nil {
			return nil // it has none
		}
		defer unix.Close(file)
		var st unix.Statx_t
		if err := unix.Statx(file, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_NLINK|unix.STATX_MNT_ID, &st); err != nil || st.Nlink == 0 || !d.onDevice(st) {
			return err
		}
		path, err := os.Readlink(carry.OwnPath(file))
		if err != nil || !d.holds(s.Process, path, st) {
			return err
		}
		return fmt.Errorf("a process listens on the socket %s, which is on shared storage: an aborted migration would leave it unreachable", path)
	})
}

func (d sharedDir) onDevice(st unix.Statx_t) bool {
	return st.Dev_major == d.st.Dev_major && st.Dev_minor == d.st.Dev_minor
}

// holds is for a file on the directory's device. The container may have mounted the directory, or a part of it, a second time.
func (d sharedDir) holds(p *carry.Process, path string, st unix.Statx_t) bool {
	within := func(path, dir string) bool { return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/") }
	if within(path, d.mountPoint) {
		return true
	}
	its := cmp.Or(d.mount(p.Host, st), d.mount(d.g.Init, st)) // a process does not see those outside its root
	if its == nil {
		return false
	}
	hosts := d.mount(os.Getpid(), d.st)
	dir, err := filepath.EvalSymlinks(d.host)
	if hosts == nil || err != nil {
		return true
	}
	root := filepath.Join(hosts.Root, strings.TrimPrefix(dir, hosts.Mountpoint))
	return within(its.Root, root) || within(root, its.Root) // NFS gives all mounts the root "/"
}

// mount returns that of a file, or nil if a process does not see it.
func (d sharedDir) mount(pid int, st unix.Statx_t) *mountinfo.Info {
	type key int
	all, _ := carry.Snapshot(d.g, key(pid), func() ([]*mountinfo.Info, error) { return sys.Mounts(pid) })
	if i := slices.IndexFunc(all, func(m *mountinfo.Info) bool { return uint64(m.ID) == st.Mnt_id }); i >= 0 {
		return all[i]
	}
	return nil
}
