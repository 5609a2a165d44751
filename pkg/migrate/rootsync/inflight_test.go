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
	for fs, wait := range map[string]string{"ext4": "inode_dio_wait", "xfs": "inode_dio_wait", "btrfs": "btrfs_sync_file"} {
		t.Run(fs, func(t *testing.T) {
			disk := mounted(t, t.TempDir(), "ext4")
			c := newScene(t, program, mounted(t, disk, fs), "mkdir")
			c.play(t, "direct")
			w, err := fswatch.Start(c.src, func() ([]int, error) { return c.pids, nil })
			check(t, err)
			defer w.Close()
			_, err = w.Changed(t.Context())
			check(t, err)
			shell(t, c.src, "sync -f .; touch dir/file; fsfreeze -f "+disk)
			thaw := sync.OnceFunc(func() { shell(t, "/", "fsfreeze -u "+disk) })
			defer thaw()
			defer time.AfterFunc(time.Minute, thaw).Stop()
			c.play(t, "submit")
			looked := make(chan error, 1)
			go func() {
				_, err := w.Changed(t.Context())
				looked <- err
			}()
			for !waitsIn(wait) {
				select {
				case err := <-looked:
					t.Fatalf("the look has ended before the write: %v", err)
				case <-time.After(time.Millisecond):
				}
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
