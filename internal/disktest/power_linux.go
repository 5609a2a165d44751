package disktest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// Volatile mounts a new ext4. cut takes from it what has not been synced, as a power failure does, and mounts it again.
func Volatile(t *testing.T) (dir string, cut func()) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root: mounts")
	}
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	mount := func(first string) {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", first+`; mount -o loop,commit=600 "$0" "$1"`, image, dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	mount(`truncate -s 64M "$0"; mkfs.ext4 -q "$0"`)
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	return dir, func() {
		t.Helper()
		if err := shutDown(dir); err != nil {
			t.Fatal(err)
		}
		mount(`umount -R "$1"`)
	}
}

// shutDown stops the file system that is mounted on dir. It refuses a bare directory, which is on a file system of the machine.
func shutDown(dir string) error {
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	var own, above unix.Stat_t
	if err := errors.Join(unix.Fstat(int(root.Fd()), &own), unix.Stat(filepath.Dir(dir), &above)); err != nil {
		return err
	}
	if own.Dev == above.Dev {
		return fmt.Errorf("nothing is mounted on %s", dir)
	}
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	return unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush)
}
