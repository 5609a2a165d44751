package criu

import (
	"context"
	"os/exec"
	"slices"
	"testing"
	"time"
)

// A worker that sleeps has stalled, unless a task is working for it.
func TestStall(t *testing.T) {
	start := func(argv ...string) int {
		cmd := exec.Command(argv[0], argv[1:]...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		return cmd.Process.Pid
	}
	w, busy := &Worker{pid: start("sleep", "600")}, start("sha256sum", "/dev/zero")
	const limit = 50 * time.Millisecond
	if !w.AwaitStall(t.Context(), limit) {
		t.Error("no stall")
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	looks := 0
	if w.AwaitStallOf(ctx, limit, func() []int {
		if looks++; looks == 15 {
			cancel()
		}
		return []int{busy}
	}) {
		t.Error("a stall while a task runs")
	}
}

// What a helper of a helper does is the worker's activity, and what another process does is not.
func TestFamily(t *testing.T) {
	var pids []int
	for range 2 {
		cmd := exec.Command("sh", "-c", "sleep 600 & (sleep 600 & echo; wait) & wait")
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { killTree(cmd.Process.Pid); _ = cmd.Wait() })
		if _, err := out.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		pids = append(pids, cmd.Process.Pid)
	}
	got, want := family(pids[0]), append(descendants(pids[0]), pids[0])
	if slices.Sort(got); len(got) != 4 || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("%v, want %v", got, want)
	}
}
