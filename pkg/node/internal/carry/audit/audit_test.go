package audit

import (
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

func facts(file, text string) Facts {
	s := subject{}
	s.lines(file, text)
	return Facts{"thread 1": s}
}

func TestCompare(t *testing.T) {
	for _, c := range []struct{ file, source, target, want string }{
		{"status", "Umask: 0022\nVmRSS: 4 kB\n", "Umask: 0022\nVmRSS: 8 kB\n", ""},
		{"status", "Umask: 0022\n", "Umask: 0077\n", `status/Umask was "0022", is "0077"`},
		{"status", "Umask: 0022\nOfTheFuture: 1\n", "Umask: 0022\nOfTheFuture: 0\n", `status/OfTheFuture was "1", is "0"`},
		{"status", "Umask: 0022\n", "Umask: 0022\nOfTheFuture: 0\n", `status/OfTheFuture was "(none)", is "0"`},
		{"future_file", "1 2 3\n", "1 2 4\n", `future_file was "1 2 3", is "1 2 4"`},
		{"status", "ShdPnd: 0000\n", "ShdPnd: 2000\n", ""}, // SIGALRM
		{"status", "ShdPnd: 2000\n", "ShdPnd: 0000\n", "status/ShdPnd"},
		{"status", "ShdPnd: 0000\n", "ShdPnd: 4000\n", "status/ShdPnd"}, // SIGTERM
		{"fdinfo", "ticks: 0\nit_value: (9, 0)\nit_interval: (0, 0)\n", "ticks: 0\nit_value: (8, 0)\nit_interval: (0, 0)\n", ""},
		{"fdinfo", "ticks: 0\nit_value: (1, 0)\nit_interval: (0, 0)\n", "ticks: 1\nit_value: (0, 0)\nit_interval: (0, 0)\n", ""},
		{"fdinfo", "ticks: 0\nit_value: (9, 0)\nit_interval: (0, 0)\n", "ticks: 0\nit_value: (0, 0)\nit_interval: (0, 0)\n", "fdinfo/it_value"},
		{"fdinfo", "ticks: 0\nit_value: (9, 0)\nit_interval: (0, 0)\n", "ticks: 0\nit_value: (90, 0)\nit_interval: (0, 0)\n", "fdinfo/it_value"},
	} {
		found := compare(facts(c.file, c.source), facts(c.file, c.target), [2]Usual{})
		if (len(found) == 0) != (c.want == "") || !strings.Contains(found.Error(), c.want) {
			t.Errorf("%q to %q: %v, want %q", c.source, c.target, found, c.want)
		}
	}
	found := compare(Facts{"thread 1": {}, "thread 2": {}}, Facts{"thread 1": {}, "thread 3": {}}, [2]Usual{})
	if got := found.Error(); !strings.Contains(got, `"thread 2" is missing (""); "thread 3" is new`) {
		t.Error(got)
	}
}

func TestOnlyAPeerThatHasExitedMayChange(t *testing.T) {
	for state, want := range map[string]int{"Z": 0, "S": 1} {
		with := func(peer string) Facts {
			return Facts{"thread 1 descriptor 3": {"getsockopt/SO_PEERCRED/pid": peer}, "thread 2": {"stat/state": state}}
		}
		if found := compare(with("2"), with("1"), [2]Usual{}); len(found) != want {
			t.Errorf("a peer in state %s: %v", state, found)
		}
	}
}

func TestOnlyRoutingSocketsMayBecomeReadable(t *testing.T) {
	for protocol, want := range map[int]string{unix.NETLINK_ROUTE: "", unix.NETLINK_GENERIC: `(socket of domain 16, type 3): poll was "0", is "1"`} {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
		if err != nil {
			t.Fatal(err)
		}
		s := subject{"fd": "socket"}
		newReader(&carry.Guest{Init: os.Getpid(), Here: true}, Host{}).readSocket(s, fd)
		unix.Close(fd)
		readable := maps.Clone(s)
		readable["poll"] = "1"
		if found := compare(Facts{"": s}, Facts{"": readable}, [2]Usual{}); (len(found) == 0) != (want == "") || !strings.Contains(found.Error(), want) {
			t.Errorf("protocol %d: %v, want %q", protocol, found, want)
		}
		if len(compare(Facts{"": readable}, Facts{"": s}, [2]Usual{})) == 0 {
			t.Errorf("protocol %d: a lost message is allowed", protocol)
		}
	}
}

// TestReadsAProcess changes a stopped process from outside, one thing at a time.
func TestReadsAProcess(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	cmd := exec.Command("sh", "-c", "kill -STOP $$")
	cmd.Stdin = r
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	pid := cmd.Process.Pid
	if _, err := unix.Wait4(pid, nil, unix.WUNTRACED, nil); err != nil {
		t.Fatal(err)
	}
	look := func() Facts {
		all, _, err := read(&carry.Guest{Init: pid}, Host{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	for field, change := range map[string]func() error{
		"ioctl/FIONREAD":        func() error { _, err := w.WriteString("x"); return err },
		"fd/mode":               func() error { return w.Chmod(0o640) },
		"stat/nice":             func() error { return unix.Setpriority(unix.PRIO_PROCESS, pid, 19) },
		"limits/Max open files": func() error { return unix.Prlimit(pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 77, Max: 77}, nil) },
	} {
		before := look()
		if err := change(); err != nil {
			t.Fatal(err)
		}
		if found := compare(before, look(), [2]Usual{}); !strings.Contains(found.Error(), field) {
			t.Errorf("%s: %v", field, found)
		}
	}
}

func FuzzFilesOfProc(f *testing.F) {
	f.Add("36 35 98:0 /a /b rw,noatime master:1 - ext3 /dev/root rw,errors=continue\n")
	f.Add("pos:\t0\nflags:\t02\ntfd: 5 events: 19 data: 5 pos:0 ino:2a sdev:e\ninotify wd:1 ino:2 sdev:3 mask:4\nlock: 1: POSIX ADVISORY WRITE 7 fe:00:1 0 EOF\n")
	f.Add("ID: 1\nsignal: 34/0\nnotify: signal/pid.7\nClockID: 1\n")
	f.Add("1 (a) b) S 0 1 1 0 -1 4194560\nNSpid: 7 1\n")
	f.Fuzz(func(t *testing.T, text string) {
		parse := func() Facts {
			r := &reader{guest: &carry.Guest{}, facts: Facts{}, names: map[any]string{}, depth: 1}
			s := r.subject("thread 1")
			r.readInfo(s, text)
			r.readStat(s, text)
			r.readStatus(s, text)
			r.readCgroups(s, text)
			r.readTimers(thread{}, text)
			mounts, _ := parseMounts(text)
			for _, m := range mounts {
				r.readMount(m, m.point)
			}
			for _, f := range r.later {
				f()
			}
			return r.facts
		}
		if found := compare(parse(), parse(), [2]Usual{}); len(found) > 0 {
			t.Error(found)
		}
	})
}
