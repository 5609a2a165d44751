// Package devdir makes a container's /dev and /dev/shm, on a tmpfs of the host: device nodes work inside a user namespace only if the
// host has made their file system. The directory has dev/, shm/, and the empty mask/.
package devdir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Node is a device node in a container's /dev.
type Node struct {
	Name         string // below /dev
	Major, Minor uint32
	Block        bool
}

// Standard are the nodes that every container has.
var Standard = []Node{{Name: "null", Major: 1, Minor: 3}, {Name: "zero", Major: 1, Minor: 5}, {Name: "full", Major: 1, Minor: 7},
	{Name: "random", Major: 1, Minor: 8}, {Name: "urandom", Major: 1, Minor: 9}, {Name: "tty", Major: 5}}

var deviceLinks = [][2]string{{"/proc/self/fd", "fd"}, {"/proc/self/fd/0", "stdin"}, {"/proc/self/fd/1", "stdout"},
	{"/proc/self/fd/2", "stderr"}, {"pts/ptmx", "ptmx"}}

// MinShmSize is the least room in a container's /dev and /dev/shm together, in bytes. What is in them is charged to its memory cgroup.
const MinShmSize = 64 << 20

// Make mounts and fills the directory for a container's root. It has room for whatever is restored into it, until [Fit]. Idempotent.
func Make(dir string, idBase uint32) error {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return err
	}
	mounted, err := mountinfo.Mounted(dir)
	if err != nil {
		return fmt.Errorf("create devices: %w", err)
	}
	if !mounted {
		// Without restricting flags: a user namespace may not drop them, and CRIU has to bind the mask with those that libcontainer gave
		// it. The container's binds restrict.
		if err := unix.Mount("vzdev", dir, "tmpfs", 0, "mode=700,size=100%"); err != nil {
			return fmt.Errorf("create devices: mount: %w", err)
		}
		if err := unix.Mount("", dir, "", unix.MS_PRIVATE, ""); err != nil {
			return fmt.Errorf("create devices: %w", err)
		}
	}
	return Fill(dir, idBase)
}

// Fill adds what is missing of [HostMade] and the directories.
func Fill(dir string, idBase uint32) error {
	root := int(idBase)
	mk := func(err error, path string, mode uint32, uid, gid int) error {
		if errors.Is(err, os.ErrExist) {
			return nil // left as it is: by now the container may have put a link to anywhere in its place
		}
		if err != nil {
			return fmt.Errorf("create device %s: %w", path, err)
		}
		if err := os.Lchown(path, uid, gid); err != nil {
			return fmt.Errorf("create device %s: %w", path, err)
		}
		return unix.Chmod(path, mode) // past the umask
	}
	for _, d := range []struct {
		path  string
		mode  uint32
		owner int
	}{{"dev", 0o755, root}, {"shm", 0o1777, root}, {"mask", 0o555, 0}, {"dev/pts", 0o755, root}, {"dev/shm", 0o1777, root}} {
		p := filepath.Join(dir, d.path)
		if err := mk(unix.Mkdir(p, d.mode), p, d.mode, d.owner, d.owner); err != nil {
			return err
		}
	}
	for _, n := range Standard {
		p := filepath.Join(dir, "dev", n.Name)
		if err := mk(unix.Mknod(p, unix.S_IFCHR|0o666, int(unix.Mkdev(n.Major, n.Minor))), p, 0o666, root, root); err != nil {
			return err
		}
	}
	fifo := filepath.Join(dir, "dev", "console")
	if err := mk(unix.Mkfifo(fifo, 0o620), fifo, 0o620, root, root); err != nil {
		return err
	}
	for _, l := range deviceLinks {
		p := filepath.Join(dir, "dev", l[1])
		err := os.Symlink(l[0], p)
		if err == nil {
			err = os.Lchown(p, root, root)
		}
		if err != nil && !errors.Is(err, os.ErrExist) {
			return fmt.Errorf("create device %s: %w", p, err)
		}
	}
	return nil
}

// Fit gives /dev and /dev/shm half of the container's RAM, as distributions expect, and at least the room that their files take.
func Fit(dir string, s cluster.Spec) error {
	var host unix.Sysinfo_t
	if err := unix.Sysinfo(&host); err != nil {
		return os.NewSyscallError("sysinfo", err)
	}
	ram := cmp.Or(s.Limits().MemoryBytes, uint64(host.Totalram)*uint64(host.Unit))
	for try := 0; ; try++ {
		var fs unix.Statfs_t
		if err := unix.Statfs(dir, &fs); err != nil {
			return fmt.Errorf("size /dev/shm: %w", err)
		}
		size := max(ram/2, MinShmSize, (fs.Blocks-fs.Bfree)*uint64(fs.Bsize))
		err := unix.Mount("", dir, "", unix.MS_REMOUNT, fmt.Sprintf("size=%d", size))
		if err == nil || err == unix.EINVAL && try == 10 { // its files keep growing beyond that: the size stays, and the memory limit holds
			return nil
		}
		if err != unix.EINVAL {
			return fmt.Errorf("size /dev/shm: %w", err)
		}
	}
}

// Remove undoes [Make].
func Remove(dir string) error {
	if err := sys.UnmountAll(dir); err != nil {
		return err
	}
	return sys.RemoveIfThere(dir)
}
