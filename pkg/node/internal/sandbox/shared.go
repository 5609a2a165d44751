package sandbox

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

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
