package checkpoint

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/tasks"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
)

// WhileFrozen runs f with the container's processes frozen, and returns for how long they were. Its network stays up: the kernel queues
// what arrives. Once ctx has ended, the thaw does not wait for f. If the agent dies meanwhile, Thaw ends it. recurring: see [blocked.Calls.Recurring].
func (s *Dumper) WhileFrozen(ctx context.Context, recurring bool, f func() error) (time.Duration, error) {
	m, err := s.boxes.Cgroups().Manager(s.c)
	if err != nil {
		return 0, err
	}
	fr, err := cgroup.FreezerOf(m)
	if err != nil {
		return 0, err
	}
	before, err := observe(ctx, m)
	if err != nil {
		return 0, err
	}
	fr.KeepFrozen()
	defer fr.DropFrozen()
	start := time.Now()
	if err = failpoint.Do(ctx, failpoint.HostFreeze, func() error { return fr.Freeze(ctx) }); err == nil {
		var noted sync.WaitGroup
		noted.Go(func() {
			s.calls, _ = noteCalls(ctx, func() blocked.Calls { return before.Interrupted(cgroup.Threads(m), !fr.V2) }) // what f has read is good
		})
		read := sync.OnceValue(f)
		defer func() { _ = read() }() // its error has been returned, or no longer counts
		err = wait.DoOrLeave(ctx, read)
		if noted.Wait(); recurring {
			s.calls.Recurring()
		}
	}
	err = errors.Join(err, s.thawTasks(fr, m))
	return time.Since(start), err
}

// observe precedes a freeze. It waits for a moment when no thread is in a call that the freeze would cut short.
func observe(ctx context.Context, m cgroups.Manager) (blocked.Sleepers, error) {
	for start := time.Now(); ; {
		pids, _ := cgroup.Pids(m) // the freeze reports that
		before := blocked.ObserveAll(pids)
		tid := before.Lingering()
		if tid == 0 {
			return before, nil
		}
		if time.Since(start) > DumpPatience {
			return nil, cluster.Blockers{tasks.Lingering(tid)}
		}
		if err := wait.Sleep(ctx, time.Millisecond+time.Since(start)/20); err != nil {
			return nil, err
		}
	}
}

// noteCalls returns none if the look at the threads hangs, as it can on a page of theirs, and ctx has ended. Their calls then end with EINTR.
func noteCalls(ctx context.Context, look func() blocked.Calls) (blocked.Calls, error) {
	calls, err := wait.OrLeave(ctx, func() (blocked.Calls, error) { return look(), nil })
	if err != nil {
		return blocked.Calls{}, err
	}
	return calls, nil
}

// leastUse is what a container counts as using that has rested just then, in microseconds per period: it is not to be starved for that.
const leastUse = cgroup.CPUPeriod / 10

// Throttle leaves the container a share of its CPU time; 1 ends that. It goes by what the container uses, not by what it may: a single thread would not notice that it has only a sixteenth of 64 processors.
func (s *Dumper) Throttle(ctx context.Context, share float64) error {
	m, err := s.boxes.Cgroups().Manager(s.c)
	if err != nil {
		return err
	}
	own := cgroup.Resources(s.c.Spec).CpuQuota
	if share >= 1 {
		return cgroup.SetCPUQuota(m, own)
	}
	if s.cpuUse == 0 {
		use, err := cgroup.CPUUse(ctx, m)
		if err != nil {
			return err
		}
		if s.cpuUse = max(use, leastUse); own > 0 {
			s.cpuUse = min(s.cpuUse, own)
		}
	}
	return cgroup.SetCPUQuota(m, max(int64(float64(s.cpuUse)*share), cgroup.MinCPUQuota))
}
