package blocked

import (
	"errors"
	"maps"
	"time"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// known is what a freeze would read of a thread whose process does not run.
type known struct {
	process          *asleep.Process
	id               int
	timeout          timeout
	repeats, wrapper bool
}

// observed is the key of what is remembered of a process.
type observed struct{}

// ObserveAll is [Observe] for the threads of processes. It reads those that are [asleep] only once between two thaws.
func ObserveAll(pids []int) Sleepers {
	all := make(Sleepers, len(pids))
	var awake []int
	for _, pid := range pids {
		if p := asleep.Of(pid); p == nil {
			awake = append(awake, pid)
		} else {
			threads, _ := asleep.Remember(p, observed{}, func() (Sleepers, error) { return observeAsleep(p) }) // the freeze reads the rest
			maps.Copy(all, threads)
		}
	}
	maps.Copy(all, Observe(Threads(awake)))
	return all
}

var errUnsettled = errors.New("it is on its way into its call")

func observeAsleep(p *asleep.Process) (Sleepers, error) {
	all := Observe(p.Threads)
	for _, tid := range p.Threads {
		s, ok := all[tid]
		ids := proc.IDs(read(tid, "status"))
		k := &known{process: p}
		k.timeout, k.repeats = timeoutOf(s.original, s.args)
		if !ok || len(ids) == 0 || !s.whole || k.timeout.form != asIs && s.cpu == nil {
			return all, errUnsettled
		}
		k.id, k.repeats = ids[len(ids)-1], k.repeats || failsToRestart(tid, s.original)
		if k.timeout.form != asIs {
			mem, err := openMemory(tid)
			if err != nil {
				return all, err
			}
			k.wrapper = inWrapper(mem, s.ip)
			mem.Close()
		}
		s.known = k
		all[tid] = s
	}
	return all, nil
}

// slept is [Sleepers.interrupted] for a thread that has been in its call since it was observed.
func (s sleeper) slept(tid int) *call {
	if !s.known.repeats {
		return nil
	}
	c := &call{position: s.position, reported: s.nr, id: s.known.id, repeats: true, known: s.known}
	c.nr = s.original
	var slept time.Duration
	if s.known.timeout.form != remainder {
		slept = s.sleptFor()
	}
	c.shorten(tid, s.known.timeout, slept, false)
	c.anew = c.anew || s.known.timeout.form != asIs && s.sched == schedule{}
	return c
}

// Args returns the arguments with which a thread is to make its call again; false if they are those that it has.
func (calls Calls) Args(tid int) ([5]uint64, bool) {
	c, ok := calls[tid]
	return [5]uint64(c.args[:]), ok
}

// Spare precedes [Calls.Thaw] for a frozen thread of p, whose call has this result if it has ended. It returns true if the kernel has the thread go on with that
// call: Thaw then leaves it alone. Else continues is called once the thread is sure to go on, and before it does.
func (calls Calls) Spare(p *asleep.Process, tid int, result int64, continues func()) bool {
	p.Forget(observed{})
	c, ok := calls[tid]
	if result != interrupted && !c.shortened {
		delete(calls, tid)
		return true
	}
	if ok {
		c.mended = continues
		calls[tid] = c
	}
	return false
}

// sleptFor is 0 if that is unknown.
func (s sleeper) sleptFor() time.Duration {
	if s.since.IsZero() && s.cpu != nil { // it had only just run when it was observed
		s.since = cpuClocks.notBefore(*s.cpu, s.sched.ran)
	}
	if s.since.IsZero() {
		return 0
	}
	return time.Since(s.since)
}
