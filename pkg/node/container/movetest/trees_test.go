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
)

// A second namespace as a sandboxed service has it, and mounts of each origin in both.
const makeTrees = `mkdir -p /srv/t /srv/from /srv/to /srv/sub /srv/pts; mount -t tmpfs -o size=1m,nosuid none /srv/t; cd /srv/t
mkdir -p a/b c covered; echo kept >a/b/file; chmod 751 a; chown 7:8 a/b; touch -d 2020-02-02 a
mount --bind /srv/from /srv/to; mount -o remount,bind,ro,noexec /srv/to; mount --bind a/b /srv/sub; mount -t tmpfs -o ro none c
mount -t tmpfs none covered; mount -t tmpfs none covered; mount -t devpts -o gid=5,mode=600,max=7 none /srv/pts; cd /
setsid unshare -m sh -c 'mount --bind /usr /usr; echo $$ >/srv/pid; exec sleep 1000' </dev/null >/dev/null 2>&1 &
until [ -s /srv/pid ]; do sleep 0.01; done`

const showTrees = `cd /srv; find t sub to/ -printf '%p %m %U:%G\n' | sort; stat -c %Y t/a; cat sub/file; stat -f -c '%b %c' t`

// mountsOf returns the mount points in the namespaces that an agent holds, by their names.
func mountsOf(h *host) map[string][]string {
	all := map[string][]string{}
	fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", h.agent.Process.Pid))
	for _, fd := range fds {
		if link, _ := os.Readlink(fd); strings.HasPrefix(link, "mnt:") {
			all[link] = mountPoints(h.t, fd)
		}
	}
	return all
}

func mountPoints(t *testing.T, namespace string) (points []string) {
	t.Helper()
	ns, err1 := os.Open(namespace)
	proc, err2 := os.OpenRoot("/proc")
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ns.Close() }) // the kernel would give its name to the next new one
	defer proc.Close()
	inNamespace(t, ns, func() error {
		text, err := proc.ReadFile("thread-self/mountinfo")
		for line := range strings.Lines(string(text)) {
			points = append(points, strings.Fields(line)[4])
		}
		return err
	})
	return points
}

// moveAfter moves the container, and calls change between the preview and the freeze. It returns what the target had made before that.
func (l *lan) moveAfter(change func(staged string)) (made map[string][]string) {
	l.t.Helper()
	a := l.attempt()
	l.a.must("target carries", a, argv(strings.Fields(l.b.must("carries", a).Text)...))
	root := l.b.must("reserve", a).Root
	copyRoot := func() { shell(l.t, "cp -au %s/vz/private/%s/. %s", l.a.dir, a.Container.CTID, root) }
	copyRoot()
	l.b.must("prepare", a)
	l.b.must("expect", a, argv(l.a.must("preview", a).Text))
	made = mountsOf(l.b)
	change(root)
	d := l.images(l.a, a)
	l.a.must("arm", a)
	l.a.must("freeze", a)
	copyRoot()
	l.a.must("dump", a, dir(d))
	l.ship(l.a, l.b, d)
	l.b.must("restore", a, dir(d), func(o *Order) { o.Lazy = true })
	l.b.must("release", a, epoch(l.c.Epoch+1))
	l.a.must("forward", a)
	l.a.must("destroy", a)
	l.c.Epoch++
	return made
}

func (l *lan) run(h *host, script string, args ...string) string {
	l.t.Helper()
	r := h.must("exec", l.attempt(), argv(append([]string{"sh", "-ec", script, "sh"}, args...)...))
	if r.Code != 0 {
		l.t.Fatalf("%s: %+v", script, r)
	}
	return r.Text
}

func newTrees(t *testing.T) *lan {
	t.Helper()
	runtime.LockOSThread() // see inNamespace
	l := newLAN(t, "debian-redis")
	l.run(l.a, makeTrees)
	return l
}

// Every move here is audited, which compares the mount tables.
func TestMountsAreMadeBeforeTheFreeze(t *testing.T) {
	for _, c := range []struct {
		name, script string
		adopted      bool
	}{
		{"unchanged", "true", true},
		{"another mount", "mkdir /srv/new; mount -t tmpfs none /srv/new", true},
		{"a deleted file", "setsid sh -c 'exec 3>/srv/sub/gone 4>/srv/from/gone 5</srv/to/gone; rm /srv/*/gone 2>/dev/null; exec sleep 1000' </dev/null >/dev/null 2>&1 & sleep 0.3", true},
		{"other flags", "mount -o remount,bind,rw /srv/to", false},
		{"other options", "mount --options-mode ignore -o remount,size=2m,nosuid none /srv/t", false},
		{"covered", "mount -t tmpfs none /srv/pts", false},
		{"a mount point is gone", "umount /srv/t/c; rmdir /srv/t/c", false},
		{"a source is renamed", "mv /srv/from /srv/old; mkdir /srv/from", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newTrees(t)
			made := l.moveAfter(func(string) { l.run(l.a, c.script+"; ("+showTrees+") >/dev/shm/before") })
			if before, after := l.run(l.b, "cat /dev/shm/before"), l.run(l.b, showTrees); before != after {
				t.Errorf("before:\n%s\nafter:\n%s", before, after)
			}
			for i, ns := range strings.Fields(l.run(l.b, "readlink /proc/1/ns/mnt /proc/$(cat /srv/pid)/ns/mnt")) {
				if c.adopted != (made[ns] != nil) {
					t.Fatalf("the namespace is %s, and before the freeze there were %v", ns, made)
				}
				want := []string{"/", "/sys", "/dev", "/dev/pts", "/dev/shm", "/srv/t", "/srv/t/c", "/srv/to", "/srv/sub", "/srv/pts", "/usr"}[:10+i]
				if missing := slices.DeleteFunc(want, func(p string) bool { return slices.Contains(made[ns], p) }); c.adopted && len(missing) > 0 {
					t.Errorf("%v were not made before the freeze, only %v", missing, made[ns])
				}
			}
		})
	}
}

// The last round of files may replace a directory while the tables stay the same.
func TestAReplacedSourceIsMountedAgain(t *testing.T) {
	l := newTrees(t)
	l.moveAfter(func(staged string) {
		l.run(l.a, "echo new >/srv/from/file")
		shell(t, "rmdir %s/srv/from", staged)
	})
	if got := l.run(l.b, "cat /srv/to/file"); got != "new\n" {
		t.Errorf("the file has %q", got)
	}
}
