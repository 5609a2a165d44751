package procfd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
)

// An entry with five digits is longer than the others.
func TestHighNumberIsListed(t *testing.T) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	fd, err := unix.FcntlInt(2, unix.F_DUPFD_CLOEXEC, int(min(limit.Cur-1, 10000)))
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	for _, each := range []func(int, func(Link)) error{Each, EachFrozen} {
		var last Link
		if err := each(os.Getpid(), func(l Link) { last = l }); err != nil || last.FD != fd {
			t.Errorf("the last is %+v, want %d: %v", last, fd, err)
		}
	}
}

func TestState(t *testing.T) {
	fd, err := unix.Open(filepath.Join(t.TempDir(), "file"), unix.O_CREAT|unix.O_WRONLY|unix.O_APPEND|unix.O_CLOEXEC, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Flock(fd, unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	found := false
	for l := range All(os.Getpid()) {
		found = found || l.FD == fd
	}
	if !found {
		t.Errorf("%d is not listed", fd)
	}
	shown, err := fromInfo(os.Getpid(), fd)
	if err != nil || shown.Flags&^0o100000 != unix.O_WRONLY|unix.O_APPEND || !shown.Flocked {
		t.Errorf("fdinfo: %+v, %v", shown, err)
	}
	if d, err := State(unix.Gettid(), fd); err != nil || kernel.Prepare() == nil && d != (kernel.Descriptor{File: d.File, Flags: shown.Flags, Flocked: true, Locks: 1}) {
		t.Errorf("BPF: %+v, %v", d, err)
	}
	unix.Close(fd)
	if d, err := State(os.Getpid(), 1<<20); err == nil {
		t.Errorf("a closed one is %+v", d)
	}
}

func lockedFile(t *testing.T, path string, flags int) int {
	t.Helper()
	fd, err := unix.Open(path, flags|unix.O_CLOEXEC, 0o600)
	if err == nil {
		t.Cleanup(func() { unix.Close(fd) })
		err = unix.Flock(fd, unix.LOCK_SH)
	}
	if err != nil {
		t.Fatal(err)
	}
	return fd
}

// Both ways tell the same of each descriptor, also where the name of a locked file leads elsewhere.
func TestLockedFilesAreReachedByName(t *testing.T) {
	dir, other := t.TempDir(), "/dev/shm/"+t.Name()+strconv.Itoa(os.Getpid())
	defer os.Remove(other)
	const create = unix.O_CREAT | unix.O_RDWR
	named := map[int]bool{
		lockedFile(t, dir, unix.O_RDONLY): true, lockedFile(t, other, create): true,
		lockedFile(t, dir+"/"+strings.Repeat("n", 255), unix.O_CREAT): true, lockedFile(t, dir+"/a\n (deleted)", create): true,
		lockedFile(t, dir+"/deleted", create): false, lockedFile(t, dir+"/replaced", create): false,
	}
	if err := errors.Join(os.Remove(dir+"/deleted"), os.Remove(dir+"/replaced"), os.WriteFile(dir+"/replaced", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	describe := func(l Link) string {
		var st unix.Statx_t
		buf := make([]byte, unix.PathMax)
		n, err := l.Target(buf)
		err = errors.Join(err, l.Stat(&st))
		return fmt.Sprint(string(buf[:max(n, 0)]), st, l.Writes(), err)
	}
	for l := range All(os.Getpid()) {
		want, ours := named[l.FD]
		if delete(named, l.FD); !ours {
			continue
		}
		if got := strings.HasPrefix(l.Name, "/proc/self/"); got != (want && kernel.Prepare() == nil) {
			t.Errorf("%s: by name: %t", describe(l), got)
		}
		if got, direct := describe(l), describe(Direct(os.Getpid(), l.FD)); got != direct {
			t.Errorf("got %s, want %s", got, direct)
		}
	}
	if len(named) > 0 {
		t.Errorf("not listed: %v", named)
	}
}

func TestLocksAreCounted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	fd, other := lockedFile(t, path, unix.O_CREAT|unix.O_RDWR), lockedFile(t, path, unix.O_RDWR)
	for n := 1; n <= 40; n++ {
		if err := unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Start: int64(2 * n), Len: 1}); err != nil {
			t.Fatal(err)
		}
		want := [2]int{1 + n, 1}
		if n > 30 || kernel.Prepare() != nil {
			want = [2]int{-1, -1}
		}
		a, errA := State(os.Getpid(), fd)
		b, errB := State(os.Getpid(), other)
		if got := [2]int{a.Locks, b.Locks}; got != want || errA != nil || errB != nil {
			t.Fatalf("with %d ranges: %v, want %v: %v, %v", n, got, want, errA, errB)
		}
	}
}

func TestLookKeepsNoLock(t *testing.T) {
	if err := kernel.Prepare(); err != nil {
		t.Skipf("needs root and BTF: %v", err)
	}
	path := filepath.Join(t.TempDir(), "file")
	relock := func() (int, error) {
		fd, err := unix.Open(path, unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
		return fd, cmp.Or(err, unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB))
	}
	fd, err := relock()
	var done atomic.Bool
	var looker sync.WaitGroup
	looker.Go(func() {
		for !done.Load() {
			for l := range All(os.Getpid()) {
				_, _ = l.Target(make([]byte, 256))
				_ = l.Stat(new(unix.Statx_t))
				_, _ = State(l.TID, l.FD)
			}
		}
	})
	for i := 0; i < 100_000 && err == nil; i++ {
		unix.Close(fd)
		fd, err = relock()
	}
	done.Store(true)
	looker.Wait()
	if unix.Close(fd); err != nil {
		t.Errorf("the lock of a closed file: %v", err)
	}
}
