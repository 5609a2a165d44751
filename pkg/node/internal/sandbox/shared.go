package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/nfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// shared lists, by mount point, the host's directories that another host may use at the same time.
func (b *Box) shared() map[string]string {
	all := map[string]string{}
	for _, v := range b.Volumes {
		if v.Shared() && v.MountPoint != "" {
			all[v.MountPoint] = v.Path
		}
	}
	for _, bind := range b.Spec.Binds {
		if bind.Shared {
			all[bind.MountPoint] = bind.Source
		}
	}
	return all
}

// SharedMountPoints are where the container sees what another host may use at the same time.
func (b *Box) SharedMountPoints() []string { return slices.Collect(maps.Keys(b.shared())) }

// SyncShared writes out what another host is to read of the container's files.
func (b *Box) SyncShared() (err error) {
	for _, dir := range b.shared() {
		err = errors.Join(err, sys.SyncFS(dir+"/")) // not a FIFO that a guest has put in its place
	}
	return err
}

// RefreshShared is the counterpart of [Box.SyncShared]: this host forgets what it knew of the files before another host changed them.
func (b *Box) RefreshShared(ctx context.Context) error {
	var dirs []string
	for _, v := range b.Volumes {
		if v.Shared() && v.MountPoint != "" {
			dir, err := v.Mount(ctx)
			if err != nil {
				return v.Named(err)
			}
			dirs = append(dirs, dir)
		}
	}
	for _, bind := range b.Spec.Binds {
		if bind.Shared {
			dirs = append(dirs, bind.Source)
		}
	}
	return nfs.Refresh(dirs...)
}

// withStorageWarning adds to a warning what the container cannot do on its storage.
func (b *Box) withStorageWarning(warning string) string {
	for _, v := range b.Volumes {
		if err := v.CheckRights(); err != nil {
			return strings.TrimPrefix(warning+"; "+v.Named(err).Error(), "; ")
		}
	}
	return warning
}

func (root) blockers(b *Box, g *carry.Guest) (found []cluster.Blocker, err error) {
	hosts, err := g.Pids()
	for mountPoint, dir := range b.shared() {
		if err := checkShared(dir, mountPoint, g.Init, hosts); err != nil {
			return []cluster.Blocker{g.Stable(cluster.Blocker{Code: BlockerShared, Reason: err.Error(), Remedy: "keep it on a tmpfs, or " + carry.RestartRemedy})}, nil
		}
	}
	return nil, err
}

// BlockerShared is the code of what only keeps two hosts from using the same files.
const BlockerShared = "shared-storage"

// checkShared finds what can't be restored while the source still stands there, frozen, on the same files: locks that it holds, and sockets in the
// root, which a restore makes anew. After an aborted migration the container would be left with the wrong ones.
func checkShared(shared, mountPoint string, init int, all []int) error {
	var root unix.Stat_t
	if err := unix.Stat(shared, &root); err != nil {
		return err
	}
	dev := fmt.Sprintf("%02x:%02x:", unix.Major(root.Dev), unix.Minor(root.Dev))
	for _, pid := range all {
		for l := range procfd.All(pid) {
			if st := new(unix.Statx_t); l.Lockable && l.Stat(st) == nil && unix.Mkdev(st.Dev_major, st.Dev_minor) != root.Dev {
				continue
			}
			b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", pid, l.FD)) // it may be closed
			for line := range strings.Lines(string(b)) {
				if strings.HasPrefix(line, "lock:") && strings.Contains(line, " "+dev) {
					to, _ := os.Readlink(procfd.Direct(pid, l.FD).Name)
					if mountPoint != "/" && !strings.HasPrefix(to, mountPoint+"/") { // elsewhere on the same file system
						continue
					}
					return fmt.Errorf("process %d holds a lock on %s, which is on shared storage: the target could not take it before this host releases it", pid, to)
				}
			}
		}
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/unix", init))
	if err != nil {
		return err
	}
	dir, err := os.OpenRoot(shared)
	if err != nil {
		return err
	}
	defer dir.Close()
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) < 8 || !strings.HasPrefix(f[7], "/") || strings.HasPrefix(f[7], "/dev/") {
			continue
		}
		name, inside := strings.CutPrefix(f[7], strings.TrimSuffix(mountPoint, "/")+"/")
		if fi, err := dir.Lstat(name); inside && err == nil && fi.Mode()&fs.ModeSocket != 0 {
			return fmt.Errorf("a process listens on the socket %s, which is on shared storage: an aborted migration would leave it unreachable", f[7])
		}
	}
	return nil
}
