package tasks

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// timer is a POSIX timer.
type timer struct {
	clock  int
	thread int // on this host, the one that it notifies; 0: the process
}

func parseTimers(text string) (all []timer) {
	var t timer
	for line := range strings.Lines(text) {
		if _, tid, ok := strings.Cut(line, "/tid."); ok && strings.HasPrefix(line, "notify:") {
			if _, _ = fmt.Sscan(tid, &t.thread); t.thread == 0 {
				t.thread = -1
			}
		} else if _, err := fmt.Sscanf(line, "ClockID: %d", &t.clock); err == nil {
			all, t = append(all, t), timer{}
		}
	}
	return all
}

// carriedClocks are the clocks that are not CPU clocks. Those have negative ids.
var carriedClocks = []int{unix.CLOCK_REALTIME, unix.CLOCK_MONOTONIC, unix.CLOCK_BOOTTIME, unix.CLOCK_TAI}

// cpuClock decodes the id of a CPU clock. owner is an id in the container, or 0 for whoever has created the timer.
func (t timer) cpuClock() (owner int, ofThread bool) { return ^(t.clock >> 3), t.clock&4 != 0 }

func checkTimers(g *carry.Guest, p *carry.Process, threads []int) (found []cluster.Blocker) {
	text, _ := proc.Read(p.Host, "timers")
	var ids []int
	exists := func(owner int, ofThread bool) bool {
		if !ofThread {
			_, err := g.Process(owner)
			return err == nil
		}
		for _, tid := range threads[len(ids):] {
			ids = append(ids, idOf(p, tid))
		}
		return slices.Contains(ids, owner)
	}
	for _, t := range parseTimers(text) {
		owner, ofThread := t.cpuClock()
		switch {
		case t.clock >= 0 && !slices.Contains(carriedClocks, t.clock):
			found = append(found, p.Blocker("timer", fmt.Sprintf("has a timer on clock %d, which cannot be restored", t.clock), endIt))
		case t.thread != 0 && !slices.Contains(threads, t.thread):
			found = append(found, passing(p.Blocker("timer", "has a timer that notifies a thread which has exited", endIt)))
		case t.clock < 0 && owner != 0 && !exists(owner, ofThread):
			found = append(found, passing(p.Blocker("timer", "has a timer on the CPU clock of a thread or process that has exited", endIt)))
		case g.CRIUHas("thread-timers"):
		case len(threads) > 1 && (t.thread == p.Host || t.clock < 0 && owner == 0 && ofThread):
			found = append(found, p.Blocker("timer", "has a timer that is bound to a thread, which a stock CRIU does not restore", carry.NeedsCRIU))
		}
	}
	return found
}
