package storage

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	// imageRoot is the directory of an image that the container sees. lost+found stays beside it.
	imageRoot = "root"
	// features do not depend on the host's mke2fs.conf: newer ones take an inode, which another host's image has given to a file.
	features = "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,sparse_super,large_file,huge_file,dir_nlink,extra_isize,metadata_csum"
	// discard gives freed blocks back to the host. A host that is full shows as write errors, which must not damage the file system.
	mountOptions = "discard,errors=remount-ro"

	ext4Resize = 0x40086610 // EXT4_IOC_RESIZE_FS
	superblock = 1024       // its offset
)

type imageDriver struct {
	local
	base string
	plan plan // of the volume, if the caller knows that
}

// CheckImages tells why this host cannot hold images.
func CheckImages() error {
	for _, program := range []string{"mke2fs", "e2fsck"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s is missing (install e2fsprogs)", program)
		}
	}
	if !sys.Exists(loopControl) {
		return errors.New("it has no loop devices")
	}
	return nil
}

// imageID names the image that a root leads into.
func imageID(path string) (id string, ok bool) {
	to, err := os.Readlink(path)
	at := filepath.Dir(to)
	return filepath.Base(at), err == nil && filepath.Base(to) == imageRoot && filepath.Base(filepath.Dir(at)) == ".images"
}

// locate returns the image file of a root and its mount point.
func (d *imageDriver) locate(path string) (file, at string, err error) {
	id, ok := imageID(path)
	if !ok {
		return "", "", fmt.Errorf("%s is no image", path)
	}
	at = filepath.Join(d.base, id)
	return at + ".img", at, nil
}

// Create makes the link first, and Remove takes it last, so that a crash leaves no image that nothing leads to.
func (d *imageDriver) Create(ctx context.Context, path string, disk cluster.Disk) error {
	at := filepath.Join(d.base, rand.Text())
	if err := os.Symlink(filepath.Join(at, imageRoot), path); err != nil {
		return err
	}
	if err := syncPath(filepath.Dir(path)); err != nil {
		return err
	}
	skeleton := filepath.Join(d.base, "skeleton") // mke2fs gives the root the first free inode, on every host
	if err := os.MkdirAll(filepath.Join(skeleton, imageRoot), 0o755); err != nil {
		return err
	}
	g, file := disk.Geometry(), at+".img"
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return err
	}
	if err := os.Truncate(file, int64(g.Blocks*cluster.ImageBlockSize)); err != nil {
		return err
	}
	extended := "nodiscard,assume_storage_prezeroed=1"
	if d.plan != (plan{}) {
		extended += ",hash_seed=" + d.plan.uuid()
	}
	out, err := exec.CommandContext(ctx, "mke2fs", "-q", "-F", "-t", "ext4", "-T", "default", "-O", features, "-m", "0", "-d", skeleton,
		"-b", strconv.Itoa(cluster.ImageBlockSize), "-I", strconv.Itoa(cluster.ImageInodeSize), "-N", fmt.Sprint(g.Inodes()),
		"-E", extended, file).CombinedOutput()
	if err != nil {
		return fmt.Errorf("mke2fs: %w: %s", err, bytes.TrimSpace(out))
	}
	if err := syncPath(d.base); err != nil {
		return err
	}
	return d.mount(ctx, file, at, false)
}

func (d *imageDriver) Mount(ctx context.Context, path string) (string, error) {
	file, at, err := d.locate(path)
	if err != nil {
		return "", err
	}
	root := filepath.Join(at, imageRoot)
	if !sys.Exists(root) {
		if err := d.mount(ctx, file, at, true); err != nil {
			return "", fmt.Errorf("mount %s: %w", file, err)
		}
	}
	if to, _ := os.Readlink(path); to != root { // the data directory was moved
		link := at + ".link"
		if err := errors.Join(os.RemoveAll(link), os.Symlink(root, link), os.Rename(link, path)); err != nil {
			return "", err
		}
	}
	return root, nil
}

func (d *imageDriver) mount(ctx context.Context, file, at string, check bool) error {
	if err := os.MkdirAll(at, 0o700); err != nil {
		return err
	}
	loop, shared, err := attachLoop(file, d.plan.loop)
	if err != nil {
		return err
	}
	defer loop.Close()
	if check && !shared {
		const corrected = 1 // e2fsck's exit code
		fsck := exec.CommandContext(ctx, "e2fsck", "-p", loop.Name())
		fsck.Cancel = func() error { return fsck.Process.Signal(unix.SIGTERM) } // it stops at a safe point
		if out, err := fsck.CombinedOutput(); err != nil && fsck.ProcessState.ExitCode() != corrected {
			return fmt.Errorf("e2fsck: %w: %s; repair the image with 'e2fsck %s'", err, bytes.TrimSpace(out), file)
		}
	}
	return os.NewSyscallError("mount", unix.Mount(loop.Name(), at, "ext4", 0, mountOptions))
}

func (d *imageDriver) Resize(ctx context.Context, path string, disk cluster.Disk) error {
	root, err := d.Mount(ctx, path)
	if err != nil {
		return err
	}
	file := filepath.Dir(root) + ".img"
	loop, _, err := attachLoop(file, d.plan.loop)
	if err != nil {
		return err
	}
	defer loop.Close()
	have, err := readGeometry(loop)
	want := disk.Geometry()
	if err != nil || have == want {
		return err
	}
	if !have.GrowsTo(want) {
		return fmt.Errorf("an image can only grow in place: %w", ErrOffline)
	}
	if err := os.Truncate(file, int64(want.Blocks*cluster.ImageBlockSize)); err != nil {
		return err
	}
	if err := syncPath(file); err != nil {
		return err
	}
	if err := unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return fmt.Errorf("grow %s: %w", loop.Name(), err)
	}
	err = withDir(root, func(dir int) error { return ioctl(dir, ext4Resize, &want.Blocks) })
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("the kernel grows a mounted ext4 only if it has no errors and the agent has CAP_SYS_RESOURCE: %w", ErrOffline)
	}
	if err != nil {
		return fmt.Errorf("grow %s: %w", file, err)
	}
	return sys.SyncFS(root)
}

// readGeometry reads the superblock: Documentation/filesystems/ext4/super.rst.
func readGeometry(device *os.File) (cluster.Geometry, error) {
	var super [1024]byte
	_, err := device.ReadAt(super[:], superblock)
	field := func(offset int) uint64 { return uint64(binary.LittleEndian.Uint32(super[offset:])) }
	return cluster.Geometry{Blocks: field(0x150)<<32 | field(0x4), InodesPerGroup: field(0x28)}, err
}

// Usage gives the space that files can have as the limit, as df's Used plus Avail.
func (*imageDriver) Usage(path string) (Usage, bool) {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return Usage{}, false
	}
	used := (st.Blocks - st.Bfree) * uint64(st.Bsize)
	return Usage{used, used + st.Bavail*uint64(st.Bsize), st.Files - st.Ffree, st.Files}, true
}

func (d *imageDriver) Remove(path string) error {
	file, at, err := d.locate(path)
	if err != nil {
		return err
	}
	// The loop device lets go of the file when the last user of the file system has left.
	if err := unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil && err != unix.EINVAL && err != unix.ENOENT {
		return fmt.Errorf("unmount %s: %w", at, err)
	}
	time.AfterFunc(time.Second, removeIdleLoops)
	for _, name := range []string{at, file, path} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}
