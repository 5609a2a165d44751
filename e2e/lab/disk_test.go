package lab_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/lab"
)

func TestEachNodeHasItsOwnFileSystem(t *testing.T) {
	l := up(t, "own")
	seen := map[uint64]string{}
	for _, path := range []string{l.Dir(), l.DiskPath("n1", ""), l.DiskPath("n2", "")} {
		var st unix.Stat_t
		must(t, unix.Stat(path, &st))
		if other, ok := seen[st.Dev]; ok {
			t.Errorf("%s and %s are on one file system", path, other)
		}
		seen[st.Dev] = path
	}
	left, err := lab.Leftovers(l.Name(), "")
	must(t, err)
	if loops := slices.DeleteFunc(left, func(s string) bool { return !strings.HasPrefix(s, "loop device") }); len(loops) != 2 {
		t.Errorf("the lab's loop devices are %q, want two", loops)
	}
}

// On each file system, a node finds after a loss of power what was synced, and nothing else.
func TestUnlikeDisksLoseWhatWasNotSynced(t *testing.T) {
	cfg := config(t, "disk")
	cfg.Nodes, cfg.Unlike = 3, true
	l := upWith(t, cfg)
	sizes := map[uint64]bool{}
	for host, magic := range map[string]int64{"n1": unix.EXT4_SUPER_MAGIC, "n2": unix.XFS_SUPER_MAGIC, "n3": unix.BTRFS_SUPER_MAGIC} {
		var fs unix.Statfs_t
		must(t, unix.Statfs(l.DiskPath(host, ""), &fs))
		gib := fs.Blocks * uint64(fs.Bsize) >> 30
		if fs.Type != magic || sizes[gib] {
			t.Errorf("%s has a file system of type %#x and %d GiB, want %#x and a size of its own", host, fs.Type, gib, magic)
		}
		sizes[gib] = true
		for range 2 {
			f, err := os.OpenFile(l.DiskPath(host, "file"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
			must(t, err)
			_, err = f.WriteString("synced ")
			must(t, err)
			must(t, unix.Syncfs(int(f.Fd())))
			_, err = f.WriteString("lost ")
			must(t, err)
			must(t, f.Close())
			must(t, l.Poweroff(host))
			must(t, l.Start(host))
		}
		got, err := os.ReadFile(l.DiskPath(host, "file"))
		must(t, err)
		if want := strings.Repeat("synced ", 2); string(got) != want {
			t.Errorf("%s: after two losses of power the file is %q, want %q", host, got, want)
		}
	}
}
