package procfd

import (
	"os"
	"path/filepath"
	"strconv"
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
	var last string
	if err := Each(os.Getpid(), func(_ int, name string) { last = name }); err != nil || last != strconv.Itoa(fd) {
		t.Errorf("the last is %q, want %d: %v", last, fd, err)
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
	for _, name := range All(os.Getpid()) {
		found = found || name == strconv.Itoa(fd)
	}
	if !found {
		t.Errorf("%d is not listed", fd)
	}
	shown, err := fromInfo(os.Getpid(), fd)
	if err != nil || shown.Flags&^0o100000 != unix.O_WRONLY|unix.O_APPEND || !shown.Flocked {
		t.Errorf("fdinfo: %+v, %v", shown, err)
	}
	if d, ok := kernel.DescriptorOf(unix.Gettid(), fd); ok != (kernel.Prepare() == nil) || ok && d != (kernel.Descriptor{Flags: shown.Flags, Flocked: true}) {
		t.Errorf("BPF: %+v, %t", d, ok)
	}
	unix.Close(fd)
	if d, err := State(os.Getpid(), 1<<20); err == nil {
		t.Errorf("a closed one is %+v", d)
	}
}
