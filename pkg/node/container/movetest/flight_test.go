package movetest

import (
	"os"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel counts descriptors in flight for each user of the host, and lets no process send one beyond its own limit on open files.
func TestDumpWhileItsUserHasManyDescriptorsInFlight(t *testing.T) {
	l := newLAN(t, "debian-redis")
	c := dial(t, redis)
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	sent := make(chan error)
	go func() {
		runtime.LockOSThread() // only this thread changes its user
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(l.c.IDBase), 0, 0); errno != 0 {
			sent <- errno
			return
		}
		var err error
		for i := 0; i < 5 && err == nil; i++ {
			err = unix.Sendmsg(pair[0], nil, unix.UnixRights(slices.Repeat([]int{int(os.Stdin.Fd())}, 250)...), nil, 0)
		}
		_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, 0, 0, 0)
		sent <- err
	}()
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	l.run(l.a, "prlimit --pid 1 --nofile=1024:1024")
	l.move(l.a, l.b)
	c.alive()
}
