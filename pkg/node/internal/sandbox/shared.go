package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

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

// SharedBlockers finds what cannot be restored while the source still stands there, frozen, on the same files.
func (b *Box) SharedBlockers(g *carry.Guest) []cluster.Blocker {
	for mountPoint, dir := range b.shared() {
		if err := cmp.Or(checkSharedLocks(g, dir, mountPoint), checkSharedSockets(dir, mountPoint, g.Init)); err != nil {
			return []cluster.Blocker{g.Stable(cluster.Blocker{Code: BlockerShared, Reason: err.Error(), Remedy: "keep it on a tmpfs, or " + carry.RestartRemedy})}
		}
	}
	return nil
}

// BlockerShared is the code of what only keeps two hosts from using the same files.
const BlockerShared = "shared-storage"

// checkSharedLocks finds a lock, for which a restore would wait as long as the source lives.
func checkSharedLocks(g *carry.Guest, shared, mountPoint string) error {
	var root unix.Stat_t
	if err := unix.Stat(shared, &root); err != nil {
		return err
	}
	return g.EachFile(mountPoint, func(f carry.File) error {
		if mountPoint != "/" && !strings.HasPrefix(f.Link+"/", mountPoint+"/") {
			return nil
		}
		if st, err := f.Stat(); err != nil || unix.Mkdev(st.Dev_major, st.Dev_minor) != root.Dev { // closed, or in another mount
			return nil
		}
		if info, _ := f.Info(); !strings.Contains(info, "\nlock:") {
			return nil
		}
		return fmt.Errorf("process %d holds a lock on %s, which is on shared storage: the target could not take it before this host releases it", f.Process.PID, f.Link)
	})
}

// checkSharedSockets finds a socket, which a restore makes anew. After an aborted migration the container would be left with the wrong one.
func checkSharedSockets(shared, mountPoint string, init int) error {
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
