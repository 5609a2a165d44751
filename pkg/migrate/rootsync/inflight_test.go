package rootsync_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate/fswatch"
)

// A direct write moves the time stamp when it is submitted, and nothing tells of its end.
func TestLookWaitsForAWriteInFlight(t *testing.T) {
	program := buildWriter(t)
	// The submission must not wait for the frozen disk. On ext4 it would while somebody's sync commits the journal. Newer kernels make
	// a direct write to a btrfs file with checksums a synchronous one.
	for name, fs := range map[string]struct{ kind, options, wait string }{
		"ext4":            {"ext4 -O ^has_journal", "", "inode_dio_wait"},
		"xfs":             {"xfs", "", "inode_dio_wait"},
		"btrfs":           {"btrfs", ",nodatasum", "btrfs_sync_file"},
		"btrfs-nodatacow": {"btrfs", ",nodatacow", "btrfs_sync_file"},
	} {
		t.Run(name, func(t *testing.T) {
			disk := mounted(t, t.TempDir(), "ext4")
			mnt := mounted(t, disk, fs.kind)
			shell(t, mnt, "mount -o remount"+fs.options+" "+mnt)
			c := newScene(t, program, mnt, "mkdir")
			c.play(t, "direct")
			w, err := fswatch.Start(c.src, func() ([]int, error) { return c.pids, nil })
			check(t, err)
			defer w.Close()
			_, err = w.Changed(t.Context())
			check(t, err)
			shell(t, c.src, "sync -f .; touch dir/file; fsfreeze -f "+disk)
			thaw := sync.OnceFunc(func() { shell(t, "/", "fsfreeze -u "+disk) })
			defer thaw()
			stuck := time.AfterFunc(time.Minute, thaw)
			defer stuck.Stop()
			c.play(t, "submit")
			looked := make(chan error, 1)
			go func() {
				_, err := w.Changed(t.Context())
				looked <- err
			}()
			for !waitsIn(fs.wait) {
				select {
				case err := <-looked:
					t.Fatalf("the look has ended before the write: %v", err)
				case <-time.After(time.Millisecond):
				}
			}
			if !stuck.Stop() {
				t.Error("the write was not in flight: the disk had to be thawed")
			}
			thaw()
			check(t, <-looked)
			shell(t, c.src, "(printf %4096s | tr ' ' b; seq -f %07g 513 4096) | cmp - dir/file")
		})
	}
}

// waitsIn tells whether a thread of this process sleeps in a function of the kernel.
func waitsIn(function string) bool {
	threads, _ := filepath.Glob("/proc/self/task/*/stack")
	return slices.ContainsFunc(threads, func(file string) bool {
		name, _ := os.ReadFile(file)
		return strings.Contains(string(name), function)
	})
}
