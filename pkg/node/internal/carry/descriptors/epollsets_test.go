package descriptors

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

func TestEntriesOfTheKernel(t *testing.T) {
	set, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(set)
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.EpollCtl(set, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLOUT | unix.EPOLLONESHOT, Fd: -2, Pad: 3}); err != nil {
		t.Fatal(err)
	}
	for _, spent := range []bool{false, true} {
		info, err := proc.ReadFile(fmt.Sprint("/proc/self/fdinfo/", set))
		all := parseEntries(info)
		if err != nil || len(all) != 1 || all[0].Number != fd || all[0].Data != 0x3fffffffe || all[0].device != socketDevice() || all[0].spent() != spent {
			t.Fatalf("%+v, %v from %s", all, err, info)
		}
		if _, err := unix.EpollWait(set, make([]unix.EpollEvent, 1), 0); err != nil {
			t.Fatal(err)
		}
	}
}

func FuzzParseEntries(f *testing.F) {
	f.Add("pos:\t0\ntfd:        5 events:       19 data:                5  pos:0 ino:2a sdev:8\n")
	f.Fuzz(func(t *testing.T, info string) {
		for i, e := range parseEntries(info) {
			if e.offset > i {
				t.Errorf("entry %d has %d before it", i, e.offset)
			}
		}
	})
}

// relock has a pipe in an epoll set, under another number than now, and closes and locks a file again and again.
func relock(path string) error {
	var ends [2]int
	poller, err := unix.EpollCreate1(0)
	if err := cmp.Or(err, unix.Pipe(ends[:]), unix.EpollCtl(poller, unix.EPOLL_CTL_ADD, ends[0], &unix.EpollEvent{}), unix.Dup2(ends[0], movedPipe)); err != nil {
		return err
	}
	for i, fd := 0, ends[0]; i < 300_000 && err == nil; i++ {
		unix.Close(fd)
		fd, err = unix.Open(path, unix.O_CREAT|unix.O_RDWR, 0o600)
		if err = cmp.Or(err, unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB)); i == 0 {
			fmt.Println("locked")
		}
	}
	return err
}

const movedPipe = 200

// kcmp holds the files that it compares, as a read in /proc does.
func TestSearchKeepsNoLock(t *testing.T) {
	if path := os.Getenv("RELOCK"); path != "" {
		if err := relock(path); err != nil {
			t.Fatal(err)
		}
		return
	}
	if err := kernel.Prepare(); err != nil {
		t.Skipf("needs root and BTF: %v", err)
	}
	locker := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	locker.Env = append(os.Environ(), "RELOCK="+filepath.Join(t.TempDir(), "file"))
	out, err := locker.StdoutPipe()
	if err := cmp.Or(err, locker.Start()); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(out, make([]byte, len("locked"))); err != nil {
		t.Fatal(err)
	}
	said := make(chan []byte, 1)
	go func() { text, _ := io.ReadAll(out); said <- text }()
	go func() { // a reader that is preempted holds a file longer
		for t.Context().Err() == nil {
			_ = unix.Nanosleep(&unix.Timespec{Nsec: 50_000}, nil)
		}
	}()

	g := &carry.Guest{Init: locker.Process.Pid, Pids: func() ([]int, error) { return []int{locker.Process.Pid}, nil }}
	defer g.Close()
	found := false
	for ; len(said) == 0; g.Refresh() {
		for range 10 {
			sets, _ := readSets(g) // it may be ending
			for _, s := range sets {
				found = found || s.any(func(e entry) bool { return e.File.FD == movedPipe })
			}
		}
	}
	if err := locker.Wait(); err != nil || !found {
		t.Errorf("the pipe was found: %t; the locker: %v: %s", found, err, <-said)
	}
}
