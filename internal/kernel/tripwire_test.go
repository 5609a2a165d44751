package kernel

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestTripwires(t *testing.T) {
	if err := ownTasks(t).noHolders; err != nil {
		if _, refusal := NewTripwires(1); refusal == nil {
			t.Fatalf("tripwires are set, though %v", err)
		}
		t.Skip(err)
	}
	wires, err := NewTripwires(1)
	check(t, err)
	defer wires.Close()
	cat := exec.Command("cat")
	input, err := cat.StdinPipe()
	check(t, err)
	check(t, cat.Start())
	defer cat.Wait()
	defer cat.Process.Kill()
	pid := cat.Process.Pid
	thread, _ := ThreadOf(pid)
	await := func(what string, holds func(Portrait, string) bool) Portrait {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			call, _ := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", pid))
			if p, ok := wires.Look(thread); ok && holds(p, string(call)) {
				return p
			} else if time.Now().After(end) {
				t.Fatalf("%s: %+v in %s", what, p, call)
			}
		}
	}
	reads := func(_ Portrait, call string) bool { return strings.HasPrefix(call, fmt.Sprint(unix.SYS_READ, " 0x0 ")) }
	await("its start", reads)
	check(t, wires.Set(thread))
	before := await("its sleep", reads)
	if before.Events != 0 || !before.Alone || before.Signalled || before.Reports || before.Traced || before.HasChildren {
		t.Errorf("asleep: %+v", before)
	}
	for what, change := range map[string]func() error{
		"priority": func() error { return unix.Setpriority(unix.PRIO_PROCESS, pid, 19) },
		"limit":    func() error { return unix.Prlimit(pid, unix.RLIMIT_RTTIME, &unix.Rlimit{Cur: 5, Max: 5}, nil) },
		"filter":   func() error { return os.WriteFile(fmt.Sprintf("/proc/%d/coredump_filter", pid), []byte("0x1a5"), 0) },
		"score":    func() error { return os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte("999"), 0) },
	} {
		check(t, change())
		now := await(what, reads)
		if now.Outward == before.Outward || now.Events != 0 {
			t.Errorf("after another %s: %+v", what, now)
		}
		before = now
	}
	check(t, wires.SetPages(before.Glance))
	if now := await("its sleep", reads); before.SamePages || !now.SamePages {
		t.Errorf("without a wire on its pages: %+v; with one: %+v", before, now)
	}
	maps, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0)
	check(t, err)
	defer memory.Close()
	var header int64 // of its program
	_, err = fmt.Sscanf(string(maps), "%x-", &header)
	check(t, err)
	for i, access := range []func([]byte, int64) (int, error){memory.ReadAt, memory.WriteAt} {
		_, err = access([]byte{0x7f}, header)
		check(t, err)
		if now := await("its sleep", reads); now.SamePages != (i == 0) {
			t.Errorf("after access %d to a page of a file: %+v", i, now)
		}
	}
	table, _ := TableOf(pid)
	defer table.Close()
	null, _ := table.Descriptor(1)
	piped, _ := table.Descriptor(0)
	if f, ok := wires.LookAtFile(null.File); !ok || f.References != 1 || f.Signals {
		t.Errorf("its output: %+v", f)
	} else if other, _ := wires.LookAtFile(piped.File); other.Like == f.Like {
		t.Errorf("a pipe is like %+v", f)
	}
	_, err = input.Write([]byte("."))
	check(t, err)
	if now := await("a read and a write", func(p Portrait, call string) bool { return reads(p, call) && p.Events == 2 }); now.Outward != before.Outward {
		t.Errorf("running has changed it from %+v to %+v", before, now)
	}
	check(t, wires.Set(thread))
	check(t, cat.Process.Signal(unix.SIGSTOP))
	const restart = -512
	await("a stop", func(p Portrait, _ string) bool {
		return p.Events == 2 && p.Reports && p.Call == unix.SYS_READ && p.Result == restart
	})
	check(t, wires.Missed())
}
