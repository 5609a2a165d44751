package criu

import (
	"context"
	"os/exec"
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
