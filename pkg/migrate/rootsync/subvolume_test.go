package rootsync_test

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"pgregory.net/rapid"
)

// Subvolumes are part of the tree, and what the tracker says of them is enough: also of files that are mapped, or written through another name.
func TestSubvolumesBecomeEqual(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	sh := func(script string) error {
		if out, err := exec.Command("sh", "-ec", "cd \"$0\"; "+script, dir).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	}
	if err := sh("truncate -s 2G img; mkfs.btrfs -q img; mkdir mnt; mount -o loop,nobarrier img mnt"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := sh("umount -l mnt"); err != nil {
			t.Error(err)
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		must(t, fstree.RemoveAll(dir+"/mnt/src"))
		must(t, sh("cd mnt; mkdir -p dst; for s in src src/a src/b src/b/c; do btrfs -q subvolume create $s; done"))
		roundsMakeEqual(t, dir+"/mnt/src", dir+"/mnt/dst", true, false, false)
	})
}
