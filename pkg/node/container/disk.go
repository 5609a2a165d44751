package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// convertAttempt stands for a migration's id in the name of the staging directory of a conversion.
const convertAttempt = "convert"

// ProbeDisk names the quotas that a data directory has, if any, and tells why the host cannot hold images.
func ProbeDisk(dataDir string) (quota string, noImages error) {
	return storage.ProbeQuota(dataDir), storage.CheckImages()
}

// files returns the directory with the files of the root at path, and mounts its image if need be.
func (r *Runtime) files(ctx context.Context, path string) (string, error) {
	return r.roots.Of(path).Mount(ctx, path)
}

// removeStage removes a staging directory with its root.
func (r *Runtime) removeStage(stage string) error {
	if err := r.roots.Remove(stageRoot(stage)); err != nil {
		return err
	}
	return fstree.RemoveAll(stage)
}

// sweepRoots calls remove for the entries of dir that are not kept.
func sweepRoots(dir string, remove func(path string) error, keep func(name string) bool) error {
	es, err := os.ReadDir(dir)
	for _, e := range es {
		if !keep(e.Name()) {
			err = errors.Join(err, remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// mountImages mounts the images of all containers, and of migrations that are to go on. One that fails does so again at its next use.
func (r *Runtime) mountImages(ctx context.Context) {
	for _, dir := range []string{r.privateDir(), r.stagingBase()} {
		es, _ := os.ReadDir(dir)
		for _, e := range es {
			path := filepath.Join(dir, e.Name())
			if dir == r.stagingBase() {
				path = stageRoot(path)
			}
			if _, err := r.files(ctx, path); err != nil {
				r.log.Error("an image cannot be mounted", "root", path, "err", err)
			}
		}
	}
}

// reserveRoot makes the root that a migration writes into, unless it is there, and returns its directory.
func (r *Runtime) reserveRoot(ctx context.Context, c cluster.Container, root string) (string, error) {
	disk := c.Spec.Disk()
	if disk.Layout != cluster.LayoutImage {
		disk.Unlimited, disk.Inodes = true, 0 // a full root may need more on this file system; limitRoot follows
	}
	if _, err := os.Lstat(root); err == nil {
		if dir, err := r.files(ctx, root); err == nil {
			return dir, nil
		}
		if err := r.roots.Remove(root); err != nil { // half made
			return "", err
		}
	}
	if err := r.roots.Driver(disk.Layout).Create(ctx, root, disk); err != nil {
		return "", err
	}
	return r.files(ctx, root)
}

// limitRoot sets the quota of a directory that has just arrived.
func (r *Runtime) limitRoot(c cluster.Container) {
	if c.Spec.Storage != "" || c.Spec.Layout == cluster.LayoutImage {
		return
	}
	if err := r.roots.Driver(cluster.LayoutDir).Resize(context.Background(), r.rootDir(c.CTID), c.Spec.Disk()); err != nil {
		r.log.Error("the container runs without a disk quota", "ctid", c.CTID, "err", err)
	}
}

// KeepsInodes implements [migrate.InodeKeeper].
func (r *Runtime) KeepsInodes(a migrate.Attempt) bool { return r.keepsInodes(a.Container) }

func (r *Runtime) keepsInodes(c cluster.Container) bool {
	return c.Spec.Layout == cluster.LayoutImage && r.roots.LayoutOf(r.rootDir(c.CTID)) == cluster.LayoutImage
}

// changeDisk gives the root the layout and limits of c's spec. After an error the root is as it was.
func (r *Runtime) changeDisk(ctx context.Context, c cluster.Container, stopped bool) error {
	if c.Spec.Storage != "" {
		return nil
	}
	root, disk := r.rootDir(c.CTID), c.Spec.Disk()
	err := fmt.Errorf("convert to the layout %s: %w", disk.Layout.OrDir(), storage.ErrOffline)
	if r.roots.LayoutOf(root) == disk.Layout.OrDir() {
		if err = r.checkLowered(root, disk); err == nil {
			err = r.roots.Of(root).Resize(ctx, root, disk)
		}
	}
	if stopped && errors.Is(err, storage.ErrOffline) {
		return r.convert(ctx, c)
	}
	return err
}

// checkLowered refuses to lower a limit below what is used.
func (r *Runtime) checkLowered(root string, disk cluster.Disk) error {
	u, _ := r.roots.Of(root).Usage(root)
	switch {
	case !disk.Unlimited && disk.Bytes < u.Bytes && (u.MaxBytes == 0 || disk.Bytes < u.MaxBytes):
		return fmt.Errorf("it uses %d MiB of disk space, and the new limit is %d MiB; delete files, or give more --diskspace", u.Bytes>>20, disk.Bytes>>20)
	case disk.Inodes > 0 && disk.Inodes < u.Inodes && (u.MaxInodes == 0 || disk.Inodes < u.MaxInodes):
		return fmt.Errorf("it uses %d inodes, and the new limit is %d; delete files, or give more --diskinodes", u.Inodes, disk.Inodes)
	}
	return nil
}

// convert copies a stopped container into a new root, and exchanges the two in one rename. Sweep removes whichever a crash has left staged.
func (r *Runtime) convert(ctx context.Context, c cluster.Container) (err error) {
	root, stage := r.rootDir(c.CTID), r.stageDir(c.CTID, convertAttempt)
	from, err := r.files(ctx, root)
	if err != nil {
		return err
	}
	if err := r.checkRoomForCopy(from); err != nil {
		return err
	}
	if err := errors.Join(r.clean(c.CTID), r.removeStage(stage), os.Mkdir(stage, 0o700)); err != nil {
		return err
	}
	defer func() {
		if err := r.removeStage(stage); err != nil {
			r.log.Warn("a root stays behind until the agent's next start", "dir", stage, "err", err)
		}
	}()
	next := stageRoot(stage)
	if err := r.roots.Driver(c.Spec.Layout).Create(ctx, next, c.Spec.Disk()); err != nil {
		return err
	}
	if err = storage.CopyTree(ctx, from, next, storage.Shift{}); err == nil {
		err = syncFS(next)
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("its files do not fit; give more --diskspace or --diskinodes, or free space on the node: %w", err)
	}
	if err != nil {
		return err
	}
	err = failpoint.Do(ctx, failpoint.HostLive, func() error {
		return unix.Renameat2(unix.AT_FDCWD, next, unix.AT_FDCWD, root, unix.RENAME_EXCHANGE)
	})
	if err != nil {
		return fmt.Errorf("put the root in place: %w", err)
	}
	r.disk.forget(c.CTID)
	r.log.Info("root converted", "ctid", c.CTID, "layout", c.Spec.Layout.OrDir())
	return errors.Join(syncDir(r.privateDir()), syncDir(stage))
}

// checkRoomForCopy keeps a conversion from filling the disk under other containers.
func (r *Runtime) checkRoomForCopy(dir string) error {
	used, _, err := occupied(dir)
	if err != nil {
		return err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(r.privateDir(), &st); err != nil {
		return err
	}
	if need, free := used+used/16+cluster.MinImage, st.Bavail*uint64(st.Bsize); free < need {
		return fmt.Errorf("a second copy of its files needs %d MiB, and the node has %d MiB free; free space there, or migrate it first", need>>20, free>>20)
	}
	return nil
}
