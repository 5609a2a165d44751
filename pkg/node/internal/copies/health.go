package copies

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// healthPeriod is the time between two looks at the file systems.
const healthPeriod = 3 * time.Second

// periodically calls f at once and then each healthPeriod.
func periodically(ctx context.Context, f func()) {
	for ctx.Err() == nil {
		f()
		sys.Sleep(ctx, healthPeriod)
	}
}

// WatchDisks keeps track of the file systems that take no writes. Each shared storage is looked at apart, since it may hang; nobody waits for that.
func (s *Store) WatchDisks(ctx context.Context) {
	for name, path := range s.cfg.Storage {
		go periodically(ctx, func() { s.checkWritable(path) })
		go s.shareRecords(ctx, name)
	}
	if err := s.CheckDisk(); err != nil {
		s.log.Error("this node takes no containers", "err", err)
	}
	periodically(ctx, func() {
		s.checkWritable(s.PrivateDir())
		for _, root := range s.entries() {
			if s.Storage.LayoutOf(root) == cluster.LayoutImage {
				ctid, _, _ := strings.Cut(strings.TrimPrefix(root[len(s.PrivateDir())+1:], ".volumes/"), "/")
				if unlock, ok := s.TryLock(ctid); ok { // else it may be in the middle of a repair
					s.checkWritable(root)
					unlock()
				}
			}
		}
	})
}

func (s *Store) checkWritable(dir string) {
	if err := storage.Writable(dir); err == nil {
		s.readOnly.Delete(dir)
	} else if _, known := s.readOnly.Swap(dir, true); !known {
		s.log.Error("a file system is not writable", "dir", dir, "err", err)
	}
}

// KeepReserve sets room aside for the agent's records, and fills it up again until ctx ends. The roots have their own if they are on another file system.
func (s *Store) KeepReserve(ctx context.Context) {
	dirs := []string{s.cfg.DataDir}
	var data, roots unix.Stat_t
	if unix.Stat(s.cfg.DataDir, &data) == nil && unix.Stat(s.PrivateDir(), &roots) == nil && data.Dev != roots.Dev {
		dirs = append(dirs, s.PrivateDir())
	}
	complete := true
	periodically(ctx, func() {
		var err error
		for _, dir := range dirs {
			err = errors.Join(err, durable.Refill(dir))
		}
		if err != nil && complete {
			s.log.Warn("the reserve for the agent's records is not complete; free space on the disk", "err", err)
		}
		complete = err == nil
	})
}

// ReadOnly tells whether one of a container's volumes took no writes at the last look.
func (s *Store) ReadOnly(volumes []storage.Volume) bool {
	return slices.ContainsFunc(volumes, func(v storage.Volume) bool {
		_, disk := s.readOnly.Load(v.Home())
		_, image := s.readOnly.Load(v.Path)
		return disk || image && v.Layout == cluster.LayoutImage
	})
}

// Repair checks and mounts anew the images of a stopped container that take no writes, or lack their device number.
func (s *Store) Repair(ctx context.Context, c cluster.Container) error {
	for _, v := range s.Volumes(c) {
		if v.IsImage() && storage.Writable(v.Path) != nil {
			s.log.Warn("the image is not writable; it is checked and mounted again", "ctid", c.CTID, "path", v.Path)
			if err := s.Storage.Remount(ctx, v.Path); err != nil {
				return v.Named(fmt.Errorf("its image is read-only and could not be repaired; if the node's disk is full, free space first: %w", err))
			}
		}
		s.readOnly.Delete(v.Path)
		if err := v.Renumber(ctx); err != nil {
			return v.Named(err)
		}
	}
	return nil
}
