package movetest

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate"
)

func TestPreflightSaysWhatCannotBeMoved(t *testing.T) {
	l := newLAN(t, "debian-redis")
	dial(t, redis).alive()
	a := l.attempt()
	for _, tc := range []struct{ name, do, undo, want string }{
		{"own cgroup namespace", "setsid unshare -C sleep 1000 </dev/null >/dev/null 2>&1 &", "pkill sleep", "cgroup namespace of its own"},
		{"own network device", "ip link add own0 type veth peer name own1 && ip link set own0 up", "ip link del own0", "network device of its own"},
		{"nested pid namespace", "setsid unshare -pf sleep 1000 </dev/null >/dev/null 2>&1 &", "pkill -9 sleep", "pid namespace of its own"},
	} {
		l.a.must("exec", a, argv("sh", "-c", tc.do))
		wait(t, func() bool {
			_, err := l.a.try(Order{Op: "preflight", A: a, Limit: time.Minute})
			return err != nil && strings.Contains(err.Error(), tc.want)
		}, tc.name)
		l.a.must("exec", a, argv("sh", "-c", tc.undo))
		wait(t, func() bool {
			_, err := l.a.try(Order{Op: "preflight", A: a, Limit: time.Minute})
			return err == nil
		}, tc.name+" undone")
	}
	stopped := l.c
	stopped.RunGen, stopped.Force = 2, true
	l.a.must("stop", migrate.Attempt{Container: stopped})
	if _, err := l.a.try(Order{Op: "preflight", A: a, Limit: time.Minute}); err == nil {
		t.Error("a stopped container passes")
	}
}

// TestMemoryUsed counts what moves with a container. Files that the kernel keeps in memory, and has on a disk, do not; and nothing is on its way to a host
// where nothing of it is.
func TestMemoryUsed(t *testing.T) {
	l := newLAN(t, "debian-redis")
	dial(t, redis).alive()
	a := l.attempt()
	l.a.in("mount -o remount,size=40m /run") // as little as no copy of its memory would fit into
	const more, spare = 50 << 20, 10 << 20
	before := l.a.must("memory", a).Bytes
	l.a.must("exec", a, argv("sh", "-c", "head -c 50M /dev/urandom >/root/file; cat /root/file >/dev/null"))
	if now := l.a.must("memory", a).Bytes; now > before+spare {
		t.Errorf("%d MiB with a file that was read, %d before", now>>20, before>>20)
	}
	l.a.must("exec", a, argv("sh", "-c", "mv /root/file /dev/shm/"))
	if now := l.a.must("memory", a).Bytes; now < before+more || now > before+more+spare {
		t.Errorf("%d MiB with the file in memory, %d before", now>>20, before>>20)
	}
	l.a.must("preflight", a)
	if there := l.b.must("memory", a).Bytes; there != 0 {
		t.Errorf("%d bytes where it is not", there)
	}
}

func wait(t *testing.T, ok func() bool, what string) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not seen", what)
		}
	}
}

// TestMoveTakesAlong moves what is easily forgotten: a daemon that an exec left, a shared mapping, a file that is open but deleted,
// shared memory, a FIFO, a changed owner, and what init has said.
func TestMoveTakesAlong(t *testing.T) {
	l := newLAN(t, "debian-redis")
	c := dial(t, redis)
	c.alive()
	a := l.attempt()
	l.a.must("exec", a, argv("sh", "-c", `
		echo shared >/dev/shm/a; ln /dev/shm/a /dev/shm/b; chown daemon /dev/shm/a; mkdir -m 2750 /dev/shm/d; mkfifo /dev/shm/d/fifo
		echo deleted >/dev/shm/gone
		setsid sh -c 'echo $$ >/run/daemon.pid; exec 3</dev/shm/gone; rm /dev/shm/gone; while sleep 0.1; do :; done' </dev/null >/dev/null 2>&1 &
		hostname renamed
		sleep 0.3`))
	console := l.a.must("console", a).Text
	if !strings.Contains(console, "redis") {
		t.Errorf("console: %q", console)
	}
	l.move(l.a, l.b)
	l.b.must("exec", migrate.Attempt{Container: l.c}, argv("ipcmk", "-M", "4096")) // such things are dumped in another way
	l.lazy = true
	l.move(l.b, l.a)
	c.alive()
	want := "shared\n2 daemon 644\n2750\nfifo\ndeleted\nrenamed\n4096\n"
	got := l.a.must("exec", migrate.Attempt{Container: l.c}, argv("sh", "-c", `
		cat /dev/shm/b; stat -c '%h %U %a' /dev/shm/a; stat -c %a /dev/shm/d; test -p /dev/shm/d/fifo && echo fifo
		cat /proc/$(cat /run/daemon.pid)/fd/3; hostname; awk 'NR == 2 { print $4 }' /proc/sysvipc/shm`)).Text
	if got != want {
		t.Errorf("in the container: %q, want %q", got, want)
	}
}
