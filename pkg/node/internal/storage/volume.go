package storage

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/nfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Volume is one volume of one copy of a container. Its methods are those of its [Driver].
type Volume struct {
	cluster.Volume
	Disk cluster.Disk
	Path string // its entry on the node's disk: a directory or a symbolic link

	store  *Store
	plan   plan
	shared *sharedDriver // nil: it is on the node's disk
}

// Volume describes one of a container's volumes, which need not exist yet. staged: it is part of a copy that is being made.
func (s *Store) Volume(c cluster.Container, v cluster.Volume, path string, staged bool) Volume {
	out := Volume{Volume: v, Disk: c.Spec.DiskOf(v), Path: path, store: s, plan: planOf(c, v)}
	if v.Storage != "" {
		all := c.Spec.AllVolumes()
		first := slices.IndexFunc(all, func(v cluster.Volume) bool { return v.Storage != "" })
		out.shared = &sharedDriver{store: s, volume: v, ctid: c.CTID, epoch: c.Epoch, privileged: c.Spec.Privileged,
			staged: staged, first: first >= 0 && all[first].Name == v.Name, fresh: !hadShared(c)}
	}
	return out
}

// driver goes by what is on the disk, which a conversion has yet to bring to the spec's layout.
func (v Volume) driver() Driver { return v.on(v.store.Of(v.Path)) }

func (v Volume) on(local Driver) Driver {
	if v.shared != nil {
		return v.shared
	}
	if d, ok := local.(*imageDriver); ok {
		return &imageDriver{d.local, d.base, v.plan}
	}
	return local
}

// Shared tells whether other nodes reach the volume too. Its storage may not answer.
func (v Volume) Shared() bool { return v.shared != nil }

// CheckRights tells why the container's root lacks its usual rights in the volume.
func (v Volume) CheckRights() error {
	if v.Shared() && !v.shared.privileged && nfs.Holds(v.Home()) {
		return nfs.ErrUnprivileged
	}
	return nil
}

// IsImage tells whether it is an image now.
func (v Volume) IsImage() bool { return v.store.LayoutOf(v.Path) == cluster.LayoutImage }

// KeepsInodes tells whether a copy of it on another node has the same inode numbers.
func (v Volume) KeepsInodes() bool { return v.Layout == cluster.LayoutImage && v.IsImage() }

// Create makes the volume, empty, and returns its directory.
func (v Volume) Create(ctx context.Context) (string, error) {
	if v.Layout != cluster.LayoutImage || v.Shared() {
		if err := fstree.CheckFolding(v.Home()); err != nil {
			return "", err
		}
	}
	if err := v.on(v.store.Driver(v.Layout)).Create(ctx, v.Path, v.Disk); err != nil {
		return "", err
	}
	return v.Mount(ctx)
}

// Receive is Create for files that have to fit as they did elsewhere: a directory gets its quota later, by [Volume.Limit]. What an earlier
// call has made stays.
func (v Volume) Receive(ctx context.Context) (string, error) {
	if err := v.CheckRights(); err != nil && v.shared.staged { // a whole container, which has had them so far
		return "", err
	}
	if sys.Exists(v.Path) {
		if dir, err := v.Mount(ctx); err == nil {
			return dir, nil
		}
		if err := v.store.Remove(v.Path); err != nil { // half made
			return "", err
		}
	}
	if v.Layout != cluster.LayoutImage {
		v.Disk.Unlimited, v.Disk.Inodes = true, 0
	}
	return v.Create(ctx)
}

// Limit sets the quota that [Volume.Receive] has left out.
func (v Volume) Limit(ctx context.Context) error {
	if v.Layout == cluster.LayoutImage {
		return nil
	}
	return v.on(v.store.dirs).Resize(ctx, v.Path, v.Disk)
}

// Mount returns the directory with the volume's files, by a path without symbolic links.
func (v Volume) Mount(ctx context.Context) (string, error) {
	dir, err := v.driver().Mount(ctx, v.Path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// Resize gives a volume that may be in use the layout and limits of its spec. The error wraps [ErrOffline] if only a copy can have them.
func (v Volume) Resize(ctx context.Context) error {
	if v.store.LayoutOf(v.Path) != v.Layout.OrDir() {
		return fmt.Errorf("convert to the layout %s: %w", v.Layout.OrDir(), ErrOffline)
	}
	u, _ := v.Usage()
	flag := "--diskspace"
	if !v.IsRoot() {
		flag = "size"
	}
	switch disk := v.Disk; {
	case !disk.Unlimited && disk.Bytes < u.Bytes && (u.MaxBytes == 0 || disk.Bytes < u.MaxBytes):
		return fmt.Errorf("it uses %d MiB of disk space, and the new limit is %d MiB; delete files, or give more %s", u.Bytes>>20, disk.Bytes>>20, flag)
	case disk.Inodes > 0 && disk.Inodes < u.Inodes && (u.MaxInodes == 0 || disk.Inodes < u.MaxInodes):
		return fmt.Errorf("it uses %d inodes, and the new limit is %d; delete files, or give more --diskinodes", u.Inodes, disk.Inodes)
	}
	return v.driver().Resize(ctx, v.Path, v.Disk)
}

// Usage is [Driver.Usage].
func (v Volume) Usage() (Usage, bool) { return v.driver().Usage(v.Path) }

// Allocated is Usage as the node's disk sees it. An image need not be mounted for that.
func (v Volume) Allocated() (Usage, bool) {
	d, ok := v.driver().(*imageDriver)
	if !ok {
		return v.Usage()
	}
	var st unix.Stat_t
	file, _, err := d.locate(v.Path)
	if err == nil {
		err = unix.Stat(file, &st)
	}
	return Usage{Bytes: uint64(st.Blocks) * 512}, err == nil
}

// Disks is [Driver.Disks].
func (v Volume) Disks() []string { return v.driver().Disks(v.Path) }

// Home is [Driver.Home].
func (v Volume) Home() string { return v.driver().Home() }

// Place is [Driver.Place].
func (v Volume) Place() (string, error) { return v.driver().Place(v.Path) }

// Commit makes a staged volume this one.
func (v Volume) Commit(ctx context.Context, staged Volume) error {
	return v.driver().Commit(ctx, staged, v.Path)
}

// Named says which volume an error is about, unless that is the root.
func (v Volume) Named(err error) error {
	if err == nil || v.IsRoot() {
		return err
	}
	return fmt.Errorf("volume %s: %w", v.Name, err)
}

// DisksOf lists the block devices that hold volumes, as MAJOR:MINOR.
func DisksOf(volumes []Volume) (disks []string) {
	for _, v := range volumes {
		disks = append(disks, cglimit.Numbers(v.Disks())...)
	}
	return slices.Compact(slices.Sorted(slices.Values(disks)))
}

// local is what the drivers of the node's own disk have in common.
type local struct{ private string }

func (l local) Home() string                    { return l.private }
func (local) Place(path string) (string, error) { return path, nil }
func (local) Disks(path string) []string        { return Disks(path) }

func (local) Commit(ctx context.Context, staged Volume, path string) error {
	if !sys.Exists(staged.Path) && sys.Exists(path) {
		return nil
	}
	return failpoint.Do(ctx, failpoint.HostLive, func() error { return durable.Rename(staged.Path, path) })
}

// diskReserve is how much of a disk tasks leave free, for the containers that run on it and the agent's records.
const diskReserve = fstree.LeastBytes

// CheckRoom returns how many bytes a task may write below dir, and fails if that is less than need.
func CheckRoom(dir string, need uint64) (uint64, error) {
	free, err := sys.Free(dir)
	if err != nil {
		return 0, err
	}
	if free < need+diskReserve {
		return 0, fmt.Errorf("%s has %d MiB free and needs at least %d: %w", dir, free>>20, (need+diskReserve)>>20+1, unix.ENOSPC)
	}
	return free - diskReserve, nil
}
