package memcopy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

func (r *rig) awaitReleased(name string) {
	r.t.Helper()
	holds := func() bool {
		for _, fd := range must(filepath.Glob("/proc/self/fd/*")) {
			if link, _ := os.Readlink(fd); strings.Contains(link, name) {
				return true
			}
		}
		return strings.Contains(string(must(os.ReadFile("/proc/self/maps"))), name)
	}
	for end := time.Now().Add(10 * time.Second); holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatalf("%s is still held", name)
		}
	}
}

func TestFilesAreReleasedBetweenRounds(t *testing.T) {
	dir := must(os.MkdirTemp("/dev/shm", "release"))
	defer os.RemoveAll(dir)
	r := newRig(t, nil, func() (all []*os.File) {
		for _, name := range must(filepath.Glob(dir + "/*")) {
			all = append(all, must(os.Open(name)))
		}
		return all
	})
	var st unix.Stat_t
	var unmounted atomic.Bool
	check(unix.Stat(dir, &st))
	r.Homes = func() map[uint32]memory.Segment {
		if unmounted.Load() {
			return nil
		}
		return map[uint32]memory.Segment{unix.Minor(st.Dev): {}}
	}
	for _, name := range []string{"/deleted", "/kept"} {
		check(os.WriteFile(dir+name, content, 0o600))
	}
	r.round()
	check(os.Remove(dir + "/deleted"))
	r.awaitReleased(dir + "/deleted")
	if r.endReleasing(); len(r.shared) != 1 {
		t.Fatalf("%d files are left", len(r.shared))
	}
	r.round()
	unmounted.Store(true)
	r.awaitReleased(dir + "/kept")
}

func TestUnusedMemoryIsReleased(t *testing.T) {
	f := os.NewFile(uintptr(must(unix.MemfdCreate("unused", unix.MFD_CLOEXEC))), "")
	must(f.Write(content))
	holder := exec.CommandContext(t.Context(), "sleep", "60")
	holder.Stdin = f
	check(holder.Start())
	t.Cleanup(func() { _ = holder.Wait() })
	f.Close()
	r := newRig(t, []int{holder.Process.Pid}, nil)
	r.round()
	time.Sleep(3 * unusedEvery)
	if r.endReleasing(); len(r.shared) != 1 {
		t.Fatalf("%d segments are held while one is in use", len(r.shared))
	}
	r.round()
	check(holder.Process.Kill())
	r.awaitReleased("memfd:unused")
}
