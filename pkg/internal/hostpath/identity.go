// Package hostpath tells which directories and devices a host has. It writes nothing, so that it works on a read-only mount, and guests
// find nothing of it among their files.
package hostpath

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// markName is the file with which an operator can name a directory that its inode does not tell from others.
const markName = ".vzcluster-id"

const zfsMagic, gfs2Magic = 0x2fc12fc1, 0x01161970

// keepInodes are the file systems on which a directory has one inode number for its life, in every mount and on every host.
var keepInodes = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC, zfsMagic,
	unix.NFS_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC, gfs2Magic}

// generations are the file systems whose handles have a random number. It tells apart what two hosts with new disks made in the same instant.
var generations = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC}

// Inode names a file or directory alike on every host that has it. It is empty where the file system has no such name.
type Inode string

// InodeOf names what fd refers to.
func InodeOf(fd int) (Inode, error) {
	var st unix.Statx_t
	var fs unix.Statfs_t
	err := errors.Join(unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_INO|unix.STATX_BTIME, &st), unix.Fstatfs(fd, &fs))
	if err != nil || !slices.Contains(keepInodes, uint32(fs.Type)) {
		return "", err
	}
	id := fmt.Sprintf("inode-%d", st.Ino)
	if st.Mask&unix.STATX_BTIME != 0 && st.Btime.Sec != 0 {
		id += fmt.Sprintf("@%d.%09d", st.Btime.Sec, st.Btime.Nsec)
	}
	if slices.Contains(generations, uint32(fs.Type)) {
		if handle, _, err := unix.NameToHandleAt(fd, "", unix.AT_EMPTY_PATH); err == nil {
			id += fmt.Sprintf("~%.4x", sha256.Sum256(handle.Bytes()))
		}
	}
	return Inode(id), nil
}

// Is tells whether both are known, and the same.
func (i Inode) Is(other Inode) bool {
	return i != "" && other != "" && cluster.HostPath{ID: string(i)}.UnmetBy(cluster.HostPath{ID: string(other)}) == ""
}

// Identify describes the directory at path, which fd refers to.
func Identify(fd int, path string) cluster.HostPath {
	var fs unix.Statfs_t
	inode, err := InodeOf(fd)
	if err != nil || unix.Fstatfs(fd, &fs) != nil {
		return cluster.HostPath{Path: path, ID: cluster.PathSilent}
	}
	id := cmp.Or(string(inode), fmt.Sprintf("fs-%x", uint32(fs.Type)))
	var options []string
	for i, flag := range []int64{unix.ST_RDONLY, unix.ST_NOSUID, unix.ST_NOEXEC, unix.ST_NODIRATIME} {
		if fs.Flags&flag != 0 {
			options = append(options, []string{"ro", "nosuid", "noexec", "nodiratime"}[i])
		}
	}
	return cluster.HostPath{Path: path, ID: id + mark(fd), Options: strings.Join(options, ",")}
}

// mark opens nothing but a regular file, and waits for no lease on it: a guest may write to the directory.
func mark(dir int) string {
	fd, err := unix.Openat(dir, markName, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	if st := new(unix.Stat_t); unix.Fstat(fd, st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return ""
	}
	f, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", fd), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, 256))
	if err != nil {
		return ""
	}
	return fmt.Sprintf("+%.8x", sha256.Sum256(text))
}

// inspect may wait for ever on a file server that is gone.
func (in *Inspector) inspect(path string, survey bool) cluster.HostPath {
	d, err := Open(path)
	if err == nil {
		defer d.Close()
		fd := int(d.Fd())
		found := Identify(fd, path)
		if id, _ := in.used.Load(path); survey || id != found.ID {
			if found.Bare = bare(fd); found.Bare {
				in.used.Delete(path)
			} else {
				in.used.Store(path, found.ID)
			}
		}
		return found
	}
	linked := errors.As(err, new(LinkError))
	if !linked && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOTDIR) {
		return cluster.HostPath{Path: path, ID: cluster.PathSilent}
	}
	if fi, err := os.Stat(path); err == nil && fi.Mode()&os.ModeDevice != 0 && (!linked || strings.HasPrefix(path, "/dev/")) {
		return cluster.HostPath{Path: path, ID: cluster.PathDevice} // udev names devices by links
	} else if linked && (err == nil || !strings.HasPrefix(path, "/dev/")) {
		return cluster.HostPath{Path: path, ID: cluster.PathLink}
	}
	return cluster.HostPath{Path: path, ID: cluster.PathMissing}
}

func bare(dir int) bool {
	if st := new(unix.Statx_t); unix.Statx(dir, "", unix.AT_EMPTY_PATH, 0, st) != nil || st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
		return false
	}
	f, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", dir))
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return err == io.EOF
}
