package sandbox

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// directories are the attached volumes beside the root, and the bind mounts. Each is first mounted in the entrance, as the container is to
// see it. From there CRIU takes it, or this resource.
type directories struct{ base }

type directory struct {
	mount
	volume storage.Volume // unless it is a bind mount
	bind   cluster.Bind
	box    *Box // nil: it is only looked for
}

func (b *Box) directories() (all []directory) {
	add := func(key, mountPoint string, d directory) {
		d.mount = mount{Key: key, Destination: mountPoint, Source: filepath.Join(b.host.entranceDir(b.CTID), strconv.Itoa(len(all)))}
		all = append(all, d)
	}
	for _, v := range b.Volumes {
		if !v.IsRoot() && v.MountPoint != "" && b.Mode != Trial {
			add("vz-volume-"+v.Name, v.MountPoint, directory{volume: v})
		}
	}
	for _, bind := range b.Spec.Binds {
		add(fmt.Sprintf("vz-bind-%x", sha256.Sum256([]byte(bind.MountPoint))), bind.MountPoint, directory{bind: bind, box: b}) // CRIU splits keys at colons
	}
	return all
}

// origin is the directory on the host.
func (d directory) origin() string { return cmp.Or(d.bind.Source, d.volume.Path) }

// open returns a detached mount of the directory.
func (d directory) open(ctx context.Context, idBase uint32) (_ *os.File, err error) {
	// The flags do not depend on how a node has mounted its own disk: a restore cannot change them.
	from, attr := d.bind.Source, unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NODEV, Attr_clr: unix.MOUNT_ATTR__ATIME, Propagation: unix.MS_PRIVATE}
	if from == "" {
		attr.Attr_clr |= unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NOEXEC | unix.MOUNT_ATTR_NODIRATIME
		if from, err = d.volume.Mount(ctx); err != nil {
			return nil, d.volume.Named(err)
		}
	} else {
		source, err := hostpath.Open(from)
		if errors.As(err, new(hostpath.LinkError)) {
			return nil, fmt.Errorf("bind mount %s of %s: %w", d.Destination, from, err)
		} else if err != nil {
			return nil, fmt.Errorf("bind mount %s: this node has no directory %s; create it, or correct the path", d.Destination, from)
		}
		defer source.Close()
		if d.box != nil {
			if err := d.box.admitSource(d.bind, source); err != nil {
				return nil, fmt.Errorf("bind mount %s of %s: %w", d.Destination, from, err)
			}
		}
		from = source.Path()
	}
	if d.bind.ReadOnly {
		attr.Attr_set |= unix.MOUNT_ATTR_RDONLY
	}
	fd, err := unix.OpenTree(unix.AT_FDCWD, from, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, &os.PathError{Op: "open_tree", Path: d.origin(), Err: err}
	}
	tree := os.NewFile(uintptr(fd), d.origin())
	if err = unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &attr); err == nil && d.bind.Source != "" && !d.bind.NoIDMap && (idBase != 0 || d.bind.IDRanges != "") {
		if err = guest.MapIDs(fd, idBase, d.bind.IDRanges); err == unix.EINVAL {
			err = errors.New("its file system has no id-mapped mounts; add idmap=no, and give its files to the container's ids")
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("mount %s: %w", d.origin(), err), tree.Close())
	}
	return tree, nil
}

// CheckHost tells whether this host has the directories and devices that a container needs to start.
func CheckHost(ctx context.Context, c cluster.Container) error {
	for _, bind := range c.Spec.Binds {
		d := directory{bind: bind}
		d.Destination = bind.MountPoint
		tree, err := d.open(ctx, c.IDBase)
		if err != nil {
			return err
		}
		tree.Close()
	}
	return checkDevices(c.Spec)
}

// CheckBinds tells whether a new container would get its bind mounts. It remembers nothing of them.
func (h *Host) CheckBinds(ctx context.Context, c cluster.Container) error {
	b := &Box{Container: c, Mode: Trial, host: h}
	for _, d := range b.directories() {
		tree, err := d.open(ctx, c.IDBase)
		if err != nil {
			return err
		}
		tree.Close()
	}
	return nil
}

func (d directory) prepare(ctx context.Context, c cluster.Container) error {
	tree, err := d.open(ctx, c.IDBase)
	if err != nil {
		return err
	}
	defer tree.Close()
	if d.bind.Shared {
		if found := c.PathBlockers(hostpath.Identify(int(tree.Fd()), d.bind.Source)); len(found) > 0 {
			return fmt.Errorf("bind mount %s: %s; %s", d.Destination, found[0].Reason, found[0].Remedy)
		}
	}
	if err := errors.Join(sys.UnmountAll(d.Source), os.MkdirAll(d.Source, 0o700)); err != nil {
		return err
	}
	return os.NewSyscallError("move_mount", unix.MoveMount(int(tree.Fd()), "", unix.AT_FDCWD, d.Source, unix.MOVE_MOUNT_F_EMPTY_PATH))
}

// seenBy tells whether a process has the directory at its mount point.
func (d directory) seenBy(pid int) bool {
	ours, err := os.Stat(d.origin())
	theirs, missing := os.Lstat(fmt.Sprintf("/proc/%d/root%s", pid, d.Destination))
	return err == nil && missing == nil && os.SameFile(ours, theirs)
}

func (directories) check(ctx context.Context, b *Box, root string) error {
	for _, d := range b.directories() {
		if err := guest.CheckMountPoint(root, d.Destination); err != nil {
			return err
		}
		if d.bind.Source != "" {
			tree, err := d.open(ctx, b.IDBase)
			if err != nil {
				return err
			}
			tree.Close()
		}
	}
	return nil
}

func (directories) setUp(ctx context.Context, b *Box) error {
	for _, d := range b.directories() {
		if err := d.prepare(ctx, b.Container); err != nil {
			return err
		}
	}
	return nil
}

func (directories) mounts(b *Box) (all []mount) {
	for _, d := range b.directories() {
		all = append(all, d.mount)
	}
	return all
}

func (directories) attach(_ context.Context, b *Box) error {
	if b.Mode != Boot {
		return nil
	}
	return b.mountDirectories(b.directories())
}

func (b *Box) mountDirectories(all []directory) error {
	var binds []guest.Bind
	for _, d := range all {
		if err := guest.MakeMountPoint(fmt.Sprintf("/proc/%d/root", b.Init), d.Destination, int(b.IDBase)); err != nil {
			return err
		}
		binds = append(binds, guest.Bind{Source: d.Source, Target: d.Destination})
	}
	if len(binds) == 0 {
		return nil
	}
	return guest.MountLocked(b.Init, b.IDBase, binds...)
}

// update mounts what is new. It unmounts only when a change that has failed is taken back: the masters refuse a removal while it runs.
func (r directories) update(ctx context.Context, b *Box, old cluster.Container) error {
	if b.AttachmentsBefore == nil && b.Spec.Attachments().Equal(old.Spec.Attachments()) {
		return b.checkLearned(old)
	}
	was, all := *b, b.directories()
	was.Container, was.Volumes = old, r.copies.Volumes(old)
	for _, d := range was.directories() {
		if !slices.ContainsFunc(all, func(o directory) bool { return o.Key == d.Key }) && b.mounted[d.Destination] && d.seenBy(b.Init) {
			if err := guest.Unmount(b.Init, d.Destination); err != nil {
				return err
			}
		}
	}
	defer r.closeEntrance(b.CTID)
	all = slices.DeleteFunc(all, func(d directory) bool { return b.mounted[d.Destination] && d.seenBy(b.Init) })
	for _, d := range all {
		if b.mounted[d.Destination] {
			return fmt.Errorf("mount point %s: the container has mounted something there; unmount it, or choose another path", d.Destination)
		}
		if err := d.prepare(ctx, b.Container); err != nil {
			return err
		}
	}
	return b.mountDirectories(all)
}

// checkLearned finds a shared directory that was mounted on the host only after the container had got its mount point.
func (b *Box) checkLearned(old cluster.Container) error {
	for _, d := range b.directories() {
		if path := d.bind.Source; d.bind.Shared && cluster.FindPath(old.Directories, path).ID == "" && cluster.FindPath(b.Directories, path).ID != "" && !d.seenBy(b.Init) {
			return fmt.Errorf("bind mount %s: the container does not have the directory that is at %s now; save what it has written there, and restart it", d.Destination, path)
		}
	}
	return nil
}

// blockers finds a mount point at which CRIU would take the container's own mount for the host's.
func (directories) blockers(b *Box, g *carry.Guest) (found []cluster.Blocker, err error) {
	for _, d := range b.directories() {
		if !d.seenBy(g.Init) {
			found = append(found, cluster.Blocker{Code: "mount", Reason: fmt.Sprintf("%q is not the mount that the node has put there", d.Destination),
				Remedy: "restart the container, or " + carry.RestartRemedy})
		}
	}
	return found, nil
}
