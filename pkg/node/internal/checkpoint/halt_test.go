package checkpoint

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestTheSlaveThatCRIUReadsIsToldFromOthers(t *testing.T) {
	master, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(master)
		err = unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	for flags, want := range map[uintptr]bool{unix.O_RDWR | unix.O_NOCTTY: false, unix.O_RDWR | unix.O_NOCTTY | unix.O_NONBLOCK: true} {
		slave, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(master), unix.TIOCGPTPEER, flags)
		if errno != 0 {
			t.Fatal(errno)
		}
		if got := inTerminal(os.Getpid()); got != want {
			t.Errorf("with flags %#o: %v", flags, got)
		}
		unix.Close(int(slave))
	}
}
