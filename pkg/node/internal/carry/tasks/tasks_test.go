package tasks

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/apparmor"
	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

func TestSessions(t *testing.T) {
	type process struct{ pid, parent, group, session int }
	for _, c := range []struct {
		name        string
		below       []process // init
		ours, stock bool
	}{
		{"init adopts", []process{{3, 1, 2, 2}, {4, 1, 4, 4}, {5, 1, 4, 4}}, true, true},
		{"a child from before setsid", []process{{2, 1, 2, 2}, {3, 2, 3, 3}, {4, 3, 2, 2}}, true, true},
		{"a subreaper adopts", []process{{2, 1, 1, 1}, {4, 2, 3, 3}}, true, false},
		{"a leader has left its group", []process{{2, 1, 1, 1}, {3, 2, 2, 1}}, true, false},
		{"a session below two subreapers", []process{{2, 1, 1, 1}, {3, 1, 1, 1}, {5, 2, 4, 4}, {6, 3, 4, 4}}, false, false},
		{"a subreaper in the way", []process{{2, 1, 2, 2}, {4, 2, 3, 3}, {5, 1, 2, 2}}, false, false},
	} {
		for stock, want := range map[bool]bool{false: c.ours, true: c.stock} {
			tree := &tree{members: map[int]*member{}, stock: stock}
			var order []*member
			for _, p := range append([]process{{1, 0, 1, 1}}, c.below...) {
				m := &member{stat: stat{parent: p.parent, group: p.group, session: p.session}, pid: p.pid, process: &carry.Process{PID: p.pid}}
				tree.members[p.pid], order = m, append(order, m)
			}
			tree.root = order[0]
			if tree.check(order); (len(tree.found) == 0) != want {
				t.Errorf("%s, stock %t: %v", c.name, stock, tree.found)
			}
		}
	}
}

func TestLabels(t *testing.T) {
	const host, apart = apparmor.Unconfined, apparmor.Apart
	for _, c := range []struct {
		init, own     apparmor.Label
		current, want string
	}{
		{host, host, "", ""}, {host, host, "unconfined\n", ""}, {host, host, "kernel\x00", ""}, {apart, "", "", ""},
		{apart, apart, ":vzcluster:unconfined\n", ""},
		{host, "busybox (unconfined)", "", `"busybox (unconfined)"`},
		{"busybox (unconfined)", "busybox (unconfined)", "", `"busybox (unconfined)"`},
		{host, host, "system_u:system_r:init_t:s0\x00", `"system_u:system_r:init_t:s0"`},
		{host, apart, "", "vzcluster"}, {apart, host, "", "outside"}, {apart, ":vzcluster:own (enforce)", "", "own (enforce)"},
	} {
		if got, _ := judgeLabels(c.init, c.own, c.current); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q: %q", c, got)
		}
	}
}

func TestOnlyAPinnedThreadHasItsCPUsSaved(t *testing.T) {
	child := exec.Command("cat")
	input, err := child.StdinPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { input.Close(); _ = child.Wait() }()
	p := &carry.Process{Host: child.Process.Pid}
	in, err := NewSettings(func() string { return "" }).inherited()
	if s, _ := in.differences(p, p.Host); err != nil || s.CPUs != nil {
		t.Errorf("an unpinned thread: %+v, %v", s, err)
	}
	in.cpuset.Set(1000) // the container has one more
	in.cpus.Set(1000)
	if s, _ := in.differences(p, p.Host); s.CPUs == nil {
		t.Error("a pinned thread is not saved")
	}
	if err := (threadSettings{CPUs: new(parseCPUs("1000"))}).apply(p.Host); err != nil {
		t.Errorf("a CPU that this host lacks: %v", err)
	}
}

const timers = "ID: 1\nsignal: 27/0000000000000000\nnotify: signal/tid.77\nClockID: -2\nID: 0\nsignal: 14/0000000000000000\nnotify: none/pid.70\nClockID: 1\n"

func TestParse(t *testing.T) {
	if got := parseTimers(timers); !slices.Equal(got, []timer{{-2, 77}, {unix.CLOCK_MONOTONIC, 0}}) {
		t.Errorf("timers: %v", got)
	}
	if st, ok := readStat(os.Getpid()); !ok || st.parent != os.Getppid() || st.group != unix.Getpgrp() || st.exitSignal != int(unix.SIGCHLD) {
		t.Errorf("stat: %+v, %t", st, ok)
	}
	if set := parseCPUs("0-2,8\n"); set.Count() != 4 || !set.IsSet(8) {
		t.Errorf("CPUs: %v", set)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(timers)
	f.Add("0-2,8")
	f.Add("7 (a) S" + strings.Repeat(" 1", 50))
	f.Fuzz(func(t *testing.T, text string) {
		parseTimers(text)
		parseStat(text)
		parseCPUs(text)
	})
}

func TestLimitOfGroups(t *testing.T) {
	limittest.Try(t, "groups of a process", func(_ *testing.T, n int64) error {
		return checkGroups("Name:\tx\nGroups:\t" + strings.Repeat("7 ", int(n)) + "\n")
	})
}
