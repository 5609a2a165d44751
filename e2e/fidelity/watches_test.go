package fidelity

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// lockOften keeps taking the superblock lock of a fixture's own tmpfs until ctx ends, as each container that starts takes that of cgroup2.
// It returns how often it has.
func lockOften(ctx context.Context, fixture string) (n int) {
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		all, _ := filepath.Glob("/proc/[0-9]*/cmdline")
		for _, path := range all {
			if b, _ := os.ReadFile(path); string(b) != "cases\x00"+fixture+"\x00" {
				continue
			}
			for end := time.Now().Add(30 * time.Millisecond); time.Now().Before(end); {
				fd, err := unix.Fspick(unix.AT_FDCWD, filepath.Dir(path)+"/cwd/own", unix.FSPICK_CLOEXEC)
				if err != nil {
					break // it has moved
				}
				if unix.FsconfigReconfigure(fd) == nil {
					n++
				}
				unix.Close(fd)
			}
		}
	}
	return n
}

// While that lock is held, the kernel shows an inotify watch without its file handle.
func TestWatchesBesideMounts(t *testing.T) {
	const fixture = "watches_in_tmpfs"
	g := newGuest(t)
	g.start(fixture)
	ctx, stop := context.WithCancel(t.Context())
	var locker sync.WaitGroup
	defer locker.Wait()
	defer stop()
	locker.Go(func() {
		if lockOften(ctx, fixture) == 0 {
			t.Error("the lock was never taken")
		}
	})
	for range 3 {
		g.migrate()
	}
	g.finish(fixture)
}
