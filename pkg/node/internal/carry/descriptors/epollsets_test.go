package descriptors

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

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
