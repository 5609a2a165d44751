// Package ahead dumps a container's sleeping processes before the freeze, and tells under the freeze which of those dumps still hold.
//
//	running  Dump: one process at a time is stopped, dumped without pages and files, and put on a tripwire
//	frozen   Sleepers.Frozen: who has not run -> Sleepers.Held: CRIU has stopped them -> Sleepers.Decide: it leaves them out -> Sleepers.Thaw
//	target   Kept, Expand
//
// No code runs in a process for that: what CRIU's parasite would tell is read from outside, see [facts].
//
// What those images hold, a process changes only by running, which trips its wire. The little that others can change is compared: see
// [kernel.Portrait]. Any doubt leaves the process to the usual dump.
package ahead

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Steps for tests of faults. Each is taken for each process, while that is stopped.
const (
	stepMend failpoint.Step = "host.ahead-mend"
	stepDump failpoint.Step = "host.ahead-dump"
)

// Resting returns those of a container's processes whose threads all sleep in calls that can be made again, and get the CPU time to stop soon.
func Resting(pids []int) (resting []int) {
	computing := 0
	for _, pid := range pids {
		if tids := proc.Threads(pid); !cglimit.Crowded(pid, len(tids)) && rests(tids) {
			resting = append(resting, pid)
		} else {
			computing += runnable(tids)
		}
	}
	return slices.DeleteFunc(resting, func(pid int) bool { return cglimit.Starved(pid, computing) })
}

func runnable(tids []int) (n int) {
	for _, tid := range tids {
		if proc.Runnable(tid) {
			n++
		}
	}
	return n
}

func rests(tids []int) bool {
	for _, tid := range tids {
		if !blocked.Rests(tid) {
			return false
		}
	}
	return len(tids) > 0
}

// stopLimit is how long one process may have stood still for the next to be dumped.
const stopLimit = time.Second

// Dump has c dump each of the processes that still rests, and that fit allows before and during its stop. Beside an error it may return those that it has
// dumped until then. Close the result.
func Dump(ctx context.Context, c *CRIU, pids []int, fit func(pid int) bool) (*Sleepers, error) {
	o, err := newOutside()
	if err != nil {
		return nil, err
	}
	wires, err := kernel.NewTripwires(2 * len(blocked.Threads(pids))) // they may start more
	if err != nil {
		return nil, fmt.Errorf("tripwires: %w", err)
	}
	s := &Sleepers{dir: c.dir, wires: wires, all: map[int]*sleeper{}, files: map[kernel.ID]*openFile{}}
	for _, pid := range pids {
		if err := ctx.Err(); err != nil {
			return s, err
		}
		tids, begin := proc.Threads(pid), time.Now()
		if !rests(tids) || !fit(pid) {
			continue
		}
		if err := s.dump(ctx, c, o, pid, tids, fit); err != nil {
			return s, fmt.Errorf("process %d: %w", pid, err)
		}
		if took := time.Since(begin); took > stopLimit {
			return s, fmt.Errorf("process %d has stood still for %v", pid, took.Round(time.Millisecond))
		}
	}
	return s, nil
}

// dump leaves out a process that is not fit for it. An error is one of CRIU's as a whole.
func (s *Sleepers) dump(ctx context.Context, c *CRIU, o outside, pid int, tids []int, fit func(int) bool) error {
	before := blocked.Observe(tids)
	stopped := c.order(orderStop, pid, nil)
	tids = proc.Threads(pid)
	resting, err := failpoint.Get(ctx, stepMend, func() (bool, error) { return mend(c, before, tids), nil })
	if err != nil {
		return err // CRIU has restarted the calls
	}
	var p *sleeper
	if stopped && resting && fit(pid) {
		p, err = failpoint.Get(ctx, stepDump, func() (*sleeper, error) { return s.dumpStopped(c, o, tids), nil })
	}
	if c.order(orderRelease, pid, nil); c.err != nil || err != nil || p == nil {
		return errors.Join(c.err, err)
	}
	return s.add(p)
}

// mend has the stopped threads make their calls again, here and after a restore. It tells whether each is in one.
func mend(c *CRIU, before blocked.Sleepers, tids []int) bool {
	calls, all := before.Interrupted(tids, false), len(tids) > 0
	for _, tid := range tids {
		var r blocked.Registers
		ok := c.order(orderGetRegisters, tid, &r)
		if changed, _ := calls.Mend(tid, &r); ok && (changed || blocked.Ended(&r)) { // CRIU has restarted such a call, right or wrong
			ok = c.order(orderSetRegisters, tid, &r)
		}
		all = all && ok && blocked.Restarts(&r)
	}
	return all
}

// dumpStopped returns nil if the process is not fit for it, or is changed meanwhile.
func (s *Sleepers) dumpStopped(c *CRIU, o outside, tids []int) *sleeper {
	p := &sleeper{}
	for _, tid := range tids {
		t, ok := kernel.ThreadOf(tid)
		look, seen := s.wires.Look(t)
		if !ok || !seen || !look.Alone || look.Signalled || look.Reports {
			return nil
		}
		p.threads = append(p.threads, thread{Thread: t, tid: tid, dumped: look})
	}
	if s.describe(p) != nil || !o.tell(c, tids, p.threads) || s.wires.SetPages(p.threads[0].dumped.Glance) != nil || !c.order(orderDump, 0, nil) {
		return nil
	}
	for _, t := range p.threads {
		if _, same := t.look(s.wires); !same || s.wires.Set(t.Thread) != nil {
			return nil
		}
	}
	return p
}
