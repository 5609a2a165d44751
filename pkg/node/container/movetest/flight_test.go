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
	runtime.LockOSThread() // only this thread changes its user
	defer runtime.UnlockOSThread()
	become := func(uid uintptr) {
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, uid, 0, 0); errno != 0 {
			t.Fatal(errno)
		}
	}
	become(idBase)
	for i := 0; i < 5 && err == nil; i++ {
		err = unix.Sendmsg(pair[0], nil, unix.UnixRights(slices.Repeat([]int{int(os.Stdin.Fd())}, 250)...), nil, 0)
	}
	if become(0); err != nil {
		t.Fatal(err)
	}
	l.run(l.a, "prlimit --pid 1 --nofile=1024:1024")
	l.move(l.a, l.b)
	c.alive()
}
