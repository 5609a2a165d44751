package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// healthPeriod is the time between two looks at the file systems.
const healthPeriod = 3 * time.Second

// periodically calls f at once and then each healthPeriod.
func periodically(ctx context.Context, f func()) {
	for ctx.Err() == nil {
		f()
		wait(ctx, healthPeriod)
	}
}

// watchDisks keeps track of the file systems that take no writes. Each shared storage is looked at apart, since it may hang; nobody waits for that.
func (r *Runtime) watchDisks(ctx context.Context) {
	for _, path := range r.cfg.Storage {
		go periodically(ctx, func() { r.checkWritable(path) })
	}
	periodically(ctx, func() {
		r.checkWritable(r.privateDir())
		entries, _ := os.ReadDir(r.privateDir())
		for _, e := range entries {
			if root := r.rootDir(e.Name()); e.Type()&os.ModeSymlink != 0 && r.roots.LayoutOf(root) == cluster.LayoutImage {
				if unlock, ok := r.locks.tryLock(e.Name()); ok { // else it may be in the middle of a repair
					r.checkWritable(root)
					unlock()
				}
			}
		}
	})
}

func (r *Runtime) checkWritable(dir string) {
	if err := storage.Writable(dir); err == nil {
		r.readOnly.Delete(dir)
	} else if _, known := r.readOnly.Swap(dir, true); !known {
		r.log.Error("a file system takes no writes", "dir", dir, "err", err)
	}
}

// rootReadOnly tells whether a container's root took no writes at the last look.
func (r *Runtime) rootReadOnly(ctid string, s cluster.Spec) bool {
	dir := r.privateDir()
	if s.Storage != "" {
		dir = r.cfg.Storage[s.Storage]
	}
	_, disk := r.readOnly.Load(dir)
	_, image := r.readOnly.Load(r.rootDir(ctid))
	return disk || image && s.Layout == cluster.LayoutImage
}

// repairRoot checks and mounts anew the image of a stopped container, if it takes no writes.
func (r *Runtime) repairRoot(ctx context.Context, ctid string) error {
	root := r.rootDir(ctid)
	if r.roots.LayoutOf(root) == cluster.LayoutImage && storage.Writable(root) != nil {
		r.log.Warn("the image takes no writes; it is checked and mounted again", "ctid", ctid)
		if err := r.roots.Remount(ctx, root); err != nil {
			return fmt.Errorf("its image is read-only and could not be repaired; if the node's disk is full, free space first: %w", err)
		}
	}
	r.readOnly.Delete(root)
	return nil
}

// KeepReserve sets room aside for the agent's records, and fills it up again until ctx ends. The roots have their own if they are on another file system.
func (r *Runtime) KeepReserve(ctx context.Context) {
	dirs := []string{r.cfg.DataDir}
	var data, roots unix.Stat_t
	if unix.Stat(r.cfg.DataDir, &data) == nil && unix.Stat(r.privateDir(), &roots) == nil && data.Dev != roots.Dev {
		dirs = append(dirs, r.privateDir())
	}
	complete := true
	periodically(ctx, func() {
		var err error
		for _, dir := range dirs {
			err = errors.Join(err, durable.Refill(dir))
		}
		if err != nil && complete {
			r.log.Warn("the reserve for the agent's records is not complete; free space on the disk", "err", err)
		}
		complete = err == nil
	})
}
