package checkpoint

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// Another host names the files that get content. Only one in a tmpfs is ever opened for writing.
func TestOnlyTmpfsFilesAreWritten(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: mounts")
	}
	dir := t.TempDir()
	mount := filepath.Join(dir, "mount")
	for _, err := range []error{
		os.Mkdir(mount, 0o755), unix.Mount("none", mount, "tmpfs", 0, ""),
		os.WriteFile(filepath.Join(mount, "file"), []byte("content"), 0o600),
		unix.Mkfifo(filepath.Join(mount, "fifo"), 0o600), os.Symlink("file", filepath.Join(mount, "link")), os.Symlink("/proc", filepath.Join(mount, "up")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { _ = unix.Unmount(mount, unix.MNT_DETACH) })
	root, err := os.OpenRoot("/")
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	in := strings.TrimPrefix(mount, "/")
	for name, ok := range map[string]bool{
		in + "/file": true, in + "/fifo": false, in + "/link": false, in + "/none": false, in: false,
		in + "/up/sys/kernel/hostname": false, "proc/sys/kernel/hostname": false, "dev/null": false, "../" + in + "/file": false,
	} {
		var f tmpfsFile
		err := f.open(root, name)
		if (err == nil) != ok {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil {
			f.f.Close()
		}
	}
}

// Files of different file systems, and other segments, never have one name.
func TestFileID(t *testing.T) {
	seen := map[uint64]bool{}
	for _, dev := range []uint64{unix.Mkdev(0, 1), unix.Mkdev(0, 2), unix.Mkdev(0, 300)} {
		for _, inode := range []uint64{1, 2, 1<<40 - 1} {
			id, ok := memory.FileID(dev, inode)
			if !ok || seen[id] || id&memory.FileSegment == 0 {
				t.Errorf("device %d, inode %d: %x, %v", dev, inode, id, ok)
			}
			seen[id] = true
		}
	}
	if _, ok := memory.FileID(1, 1<<40); ok {
		t.Error("an inode that is too large has a name")
	}
}
