package criu

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// AwaitStall returns true once neither the worker nor its helpers have run for limit, and false when ctx ends. Time in which the worker
// waits for a hook or for the page server does not count.
func (w *Worker) AwaitStall(ctx context.Context, limit time.Duration) bool {
	return w.AwaitStallOf(ctx, limit, func() []int { return nil })
}

// AwaitStallOf is AwaitStall for a worker that runs code in other threads, which tasks lists. Time in which one of them, or the worker,
// runs or waits for a processor does not count either.
func (w *Worker) AwaitStallOf(ctx context.Context, limit time.Duration, tasks func() []int) bool {
	const looks = 5
	tick := time.NewTicker(limit / looks)
	defer tick.Stop()
	last := ""
	for idle := 0; idle < looks; idle++ {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
		if w.serving.Load() > 0 || proc.Runnable(w.pid) {
			last, idle = "", -1
		} else if now := w.activity(); now != last || slices.ContainsFunc(tasks(), proc.Runnable) {
			last, idle = now, -1
		}
	}
	return true
}

// activity changes whenever the worker or one of its helpers runs.
func (w *Worker) activity() string {
	var b strings.Builder
	for _, pid := range family(w.pid) {
		for _, name := range []string{"stat", "status"} { // CPU time, context switches
			text, _ := proc.Read(pid, name)
			b.WriteString(text[max(0, strings.Index(text, "voluntary_ctxt_switches")):])
		}
	}
	return b.String()
}

// serve notes that the worker waits for this process, until the returned function is called.
func (w *Worker) serve() (done func()) {
	w.serving.Add(1)
	return func() { w.serving.Add(-1) }
}

// servedTaker counts the time in Take as served.
type servedTaker struct {
	PageTaker
	w *Worker
}

func (t servedTaker) Take(r PageRun, content *PageContent) error {
	defer t.w.serve()()
	return t.PageTaker.Take(r, content)
}

// Attaching returns the thread that the worker sleeps to attach to, or 0.
func (w *Worker) Attaching() (tid int) {
	line, _ := proc.Read(w.pid, "syscall")
	var call, request int
	if _, err := fmt.Sscan(line, &call, &request, &tid); err != nil || call != unix.SYS_PTRACE || request != unix.PTRACE_SEIZE {
		return 0
	}
	return tid
}
