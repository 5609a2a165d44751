package movetest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// preparedNamespace opens the namespace of a kind that an agent holds and that belongs to another user namespace than the agent.
func preparedNamespace(t *testing.T, h *host, kind string) *os.File {
	t.Helper()
	fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", h.agent.Process.Pid))
	ours, _ := os.Readlink("/proc/self/ns/user")
	for _, fd := range fds {
		if link, _ := os.Readlink(fd); !strings.HasPrefix(link, kind+":") {
			continue
		}
		f, err := os.Open(fd)
		if err != nil {
			continue
		}
		t.Cleanup(func() { f.Close() })
		user, err := unix.IoctlRetInt(int(f.Fd()), unix.NS_GET_USERNS)
		if err != nil {
			t.Fatal(err)
		}
		owner, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", user))
		if unix.Close(user); owner != ours {
			return f
		}
	}
	t.Fatalf("no %s namespace was made before the freeze", kind)
	return nil
}

// inNamespace runs f on a thread that ends with it. The agents end with the thread that has started them, so the test must have locked its own.
func inNamespace(t *testing.T, ns *os.File, f func() error) {
	t.Helper()
	err := thread.Do(func() error {
		if err := errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS)); err != nil {
			return err
		}
		return f()
	})
	if err != nil {
		t.Fatal(err)
	}
}

// topOf lists the root directory of a mount namespace.
func topOf(t *testing.T, ns *os.File) (names []string) {
	t.Helper()
	inNamespace(t, ns, func() error {
		entries, err := os.ReadDir("/")
		for _, e := range entries {
			names = append(names, e.Name())
		}
		return err
	})
	return names
}

func TestNamespacesAreMadeBeforeTheFreeze(t *testing.T) {
	runtime.LockOSThread() // see inNamespace
	l := newLAN(t, "debian-redis")
	a := l.attempt()
	l.stageTo(l.a, l.b, a)
	l.b.must("prepare", a)
	made := map[string]*os.File{}
	for _, kind := range []string{"ipc", "net", "mnt"} {
		made[kind] = preparedNamespace(t, l.b, kind)
	}
	if names := topOf(t, made["mnt"]); len(names) > 0 {
		t.Errorf("the mount namespace has %v of the host", names)
	}
	d := l.images(l.a, a)
	l.a.must("freeze", a)
	l.a.must("dump", a, dir(d))
	l.ship(l.a, l.b, d)
	l.b.must("restore", a, dir(d), func(o *Order) { o.Lazy = true })
	l.b.must("release", a, epoch(l.c.Epoch+1))
	l.a.must("forward", a)
	l.a.must("destroy", a)
	l.c.Epoch++
	for _, kind := range []string{"ipc", "net"} {
		want, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", made[kind].Fd()))
		if got := l.b.must("exec", l.attempt(), argv("readlink", "/proc/1/ns/"+kind)).Text; got != want+"\n" {
			t.Errorf("init is in %q, not in %s", got, want)
		}
	}
	if names := topOf(t, made["mnt"]); !slices.Equal(names, []string{"tmp"}) { // where CRIU assembles the trees
		t.Errorf("CRIU has not used the mount namespace, which has %v", names)
	}
	if got := l.b.must("exec", l.attempt(), argv("stat", "-c", "%u", "/proc/1/net/tcp")).Text; got != "0\n" {
		t.Errorf("/proc/net belongs to %q", got)
	}
}

// Two namespaces with each kind of propagation, a covered mount and a bind mount of a deleted file; $1 more mounts.
const makeMounts = `mkdir -p /srv/m; mount -t tmpfs none /srv/m; cd /srv/m; mkdir shared peer slave both unbindable covered many; touch gone file
mount -t tmpfs none shared; mount --make-shared shared; mount --bind shared peer
mount --bind shared slave; mount --make-slave slave; mount --bind slave both; mount --make-shared both
mount -t tmpfs none covered; mount -t tmpfs -o ro none covered; cd /
setsid unshare -m --propagation unchanged sh -c 'mount --make-slave /srv/m/peer; echo $$ >/srv/pid; exec sleep 1000' </dev/null >/dev/null 2>&1 &
until [ -s /srv/pid ]; do sleep 0.01; done
mount -t tmpfs none /srv/m/unbindable; mount --make-unbindable /srv/m/unbindable; mount --bind /srv/m/gone /srv/m/file; rm /srv/m/gone
perl -e 'for (1 .. shift) { $at = "/srv/m/many/$_"; mkdir $at; syscall(165, $at, $at, 0, 4096, 0) and die $! }' $1
`

// listMounts numbers the peer groups in their order.
const listMounts = `for p in 1 $(cat /srv/pid); do grep ' /srv/m' /proc/$p/mountinfo | sed 's/ - .*//' | cut -d' ' -f4- | sort -k2; done |
	perl -pe 's/(shared|master):(\d+)/"$1:" . ($group{$2} ||= ++$n)/ge'`

// Our CRIU keeps descriptors of up to 512 mounts, and restores more in the usual way.
func TestMountsKeepTheirPropagation(t *testing.T) {
	for _, more := range []string{"0", "600"} {
		t.Run(more, func(t *testing.T) {
			l := newLAN(t, "debian-redis")
			l.lazy = true
			before := l.run(l.a, makeMounts+listMounts, more)
			for _, want := range []string{"unbindable\n", "shared:1 master:2", "//deleted"} {
				if !strings.Contains(before, want) {
					t.Fatalf("no %q in\n%s", want, before)
				}
			}
			l.move(l.a, l.b)
			if after := l.run(l.b, listMounts); after != before {
				t.Errorf("before:\n%s\nafter:\n%s", before, after)
			}
		})
	}
}

func TestDeletedSourceWithXattrsIsRefused(t *testing.T) {
	l := newLAN(t, "debian-redis")
	l.run(l.a, "cd /srv; touch file f; perl -e 'my @a = (q(f), q(user.k), q(v)); syscall(188, @a, 1, 0) == 0 or die $!'; mount --bind f file; rm f")
	if _, err := l.a.try(Order{Op: "preflight", A: l.attempt(), Limit: time.Minute}); err == nil || !strings.Contains(err.Error(), "extended attributes would be lost") {
		t.Errorf("the check says %v", err)
	}
}

func TestDeletedSourcesKeepTheirAttributes(t *testing.T) {
	l := newLAN(t, "debian-redis")
	const show = "stat -c '%n %F %a %u:%g %h %y' /srv/file /srv/dir /srv/sealed"
	before := l.run(l.a, `cd /srv; touch file f; mkdir dir d sealed s; chown 7:8 f d s; chmod 4750 f; chmod 1777 d; touch -d 2020-02-02 f d s
		mount --bind f file; mount --bind d dir; mount --bind -o ro s sealed; rm -r f d s; `+show)
	l.move(l.a, l.b)
	if after := l.run(l.b, show); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}
