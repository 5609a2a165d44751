package launch

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
)

func TestContainersOutliveTheirLauncher(t *testing.T) {
	l := newLauncher(t)
	boxes := []*box{newBox(t).start(l)}
	launcher := l.pid()
	var g errgroup.Group
	for range 8 {
		b := newBox(t)
		boxes = append(boxes, b)
		g.Go(func() error { return b.create(l, func() {}) })
	}
	must(t, g.Wait())
	if l.pid() != launcher {
		t.Error("there is another launcher")
	}
	signal(t, launcher, unix.SIGKILL)
	for _, b := range boxes[1:] {
		b.run()
	}
	for _, b := range boxes {
		parent := parentOf(t, b.init)
		if name, dir := read(t, ofProcess(parent, "comm")), link(t, ofProcess(parent, "cwd")); name != "vz-monitor" || dir != "/" {
			t.Errorf("init's parent is %s, in %s", name, dir)
		}
		b.endIsRecorded()
	}
}

func TestLauncherEndsWithTheAgent(t *testing.T) {
	l := newLauncher(t)
	b := newBox(t).start(l)
	must(t, l.current.control.Close())
	awaitEnd(t, l.pid())
	b.endIsRecorded()
}

func TestKilledMonitorRecordsNothing(t *testing.T) {
	b := newBox(t).start(newLauncher(t))
	parent := parentOf(t, b.init)
	eventually(t, "the monitor collects libcontainer's helpers", func() bool {
		return read(t, ofProcess(parent, "task/"+strconv.Itoa(parent)+"/children")) == strconv.Itoa(b.init) && status(t, parent, "State")[0] == 'S'
	})
	signal(t, parent, unix.SIGKILL)
	if s, ok := monitor.Read(b.parent.StatusFile, time.Minute); ok {
		t.Errorf("init runs, but it is said that it %v", s)
	}
}

var harms = map[string]unix.Signal{"killed": unix.SIGKILL, "hung": unix.SIGSTOP}

func TestIdleLauncherIsReplaced(t *testing.T) {
	for name, harm := range harms {
		t.Run(name, func(t *testing.T) {
			l := newLauncher(t)
			before := newBox(t).start(l)
			launcher := l.pid()
			signal(t, launcher, harm)
			l.readyPatience = 100 * time.Millisecond
			newBox(t).start(l).endIsRecorded()
			awaitEnd(t, launcher)
			before.endIsRecorded()
		})
	}
}

func TestLostLauncherFailsOnlyItsStarts(t *testing.T) {
	for name, harm := range harms {
		t.Run(name, func(t *testing.T) {
			l := newLauncher(t)
			before := newBox(t).start(l)
			launcher := l.pid()
			l.startPatience = 5 * time.Second
			err := newBox(t).create(l, func() { signal(t, launcher, harm) })
			if err == nil || !strings.Contains(err.Error(), "the launcher was killed or hangs") {
				t.Errorf("the start under way: %v", err)
			}
			awaitEnd(t, launcher)
			l.startPatience = startPatience
			newBox(t).start(l).endIsRecorded()
			before.endIsRecorded()
		})
	}
}

// A launcher that is only slow is replaced too, but completes what it has begun.
func TestSlowLauncherCompletesItsStarts(t *testing.T) {
	l := newLauncher(t)
	slow, other := newBox(t), newBox(t)
	var launcher int
	var otherErr error
	must(t, slow.create(l, func() {
		launcher = l.pid()
		signal(t, launcher, unix.SIGSTOP)
		l.readyPatience = 100 * time.Millisecond
		otherErr = other.create(l, func() {})
		_ = unix.Kill(launcher, unix.SIGCONT)
	}))
	must(t, otherErr)
	awaitEnd(t, launcher)
	slow.run().endIsRecorded()
	other.run().endIsRecorded()
}

func TestFailedStartSparesTheOthers(t *testing.T) {
	for want, spoil := range map[string]func(*box){
		"invalid container ID": func(b *box) { b.req.CTID = "a b" },
		"/no-monitor/status":   func(b *box) { b.parent.StatusFile = "/no-monitor/status" },
		"/no-cgroup":           func(b *box) { b.parent.Cgroups = []string{"/no-cgroup"} },
		"/no-source":           func(b *box) { b.req.Config.Mounts[1].Source = "/no-source" },
		"/no-init":             func(b *box) { b.req.Args = []string{"/no-init"} },
	} {
		t.Run(want, func(t *testing.T) {
			l := newLauncher(t)
			good, bad := newBox(t), newBox(t)
			spoil(bad)
			var launcher int
			var err error
			must(t, good.create(l, func() { launcher, err = l.pid(), bad.create(l, func() {}) }))
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the error is %v", err)
			}
			awaitEnd(t, launcher) // with all that the failure has left in it
			good.run().endIsRecorded()
		})
	}
}

// Neither the launcher, nor an earlier start, nor one at the same time shows in an init.
func TestInitInheritsNothing(t *testing.T) {
	l := newLauncher(t)
	describe := func(b *box) (all []string) {
		for _, name := range []string{"environ", "limits", "oom_score_adj"} {
			all = append(all, read(t, ofProcess(b.init, name)))
		}
		for _, name := range []string{"Uid", "Groups", "CapBnd", "SigIgn", "SigBlk", "Cpus_allowed", "Umask"} {
			all = append(all, name+" "+status(t, b.init, name))
		}
		files, err := filepath.Glob(ofProcess(b.init, "fd/*"))
		must(t, err)
		for _, f := range files {
			all = append(all, filepath.Base(f)+" "+link(t, f))
		}
		return all
	}
	first := newBox(t).start(l)
	want := describe(first)
	if files := want[len(want)-3:]; !slices.Equal(files, []string{"0 /dev/null", "1 /dev/console", "2 /dev/console"}) {
		t.Errorf("the last descriptors are %q", files)
	}

	var oneCPU unix.CPUSet
	cpu, _, _ := strings.Cut(strings.ReplaceAll(status(t, first.init, "Cpus_allowed_list"), ",", "-"), "-")
	n, err := strconv.Atoi(cpu)
	must(t, err)
	oneCPU.Set(n)
	must(t, os.WriteFile(ofProcess(l.pid(), "oom_score_adj"), []byte("321"), 0))
	must(t, unix.Prlimit(l.pid(), unix.RLIMIT_MSGQUEUE, &unix.Rlimit{Cur: 123, Max: 123}, nil))
	odd, plain := newBox(t), newBox(t)
	odd.req.Env = append(odd.req.Env, "SECRET=1")
	odd.req.Config.Rlimits = []configs.Rlimit{{Type: unix.RLIMIT_NOFILE, Soft: 77, Hard: 77}}
	odd.req.Config.Capabilities.Bounding = []string{"CAP_KILL"}
	var plainErr error
	must(t, odd.create(l, func() {
		plainErr = plain.create(l, func() { _ = unix.SchedSetaffinity(0, &oneCPU) }) // as in an agent with CPUAffinity=
	}))
	must(t, plainErr)
	if got := describe(plain.run()); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}

	spaces := map[string]bool{}
	for _, b := range []*box{first, odd.run(), plain} {
		for _, dir := range b.parent.Cgroups {
			eventually(t, "init is alone in "+dir, func() bool { return read(t, dir+"/cgroup.procs") == strconv.Itoa(b.init) })
		}
		for _, kind := range []string{"mnt", "pid", "net", "cgroup"} {
			spaces[link(t, ofProcess(b.init, "ns/"+kind))] = true
		}
	}
	if len(spaces) != 12 {
		t.Errorf("namespaces are shared: %v", spaces)
	}
	eventually(t, "no thread of the launcher is in a container", func() bool {
		threads, _ := filepath.Glob(ofProcess(l.pid(), "task/*/ns/mnt"))
		return !slices.ContainsFunc(threads, func(path string) bool { ns, _ := os.Readlink(path); return spaces[ns] })
	})
}
