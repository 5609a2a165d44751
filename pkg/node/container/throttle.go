package container

import (
	"context"
	"fmt"
	"time"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/migrate"
)

const (
	// useWindow is for how long a container is watched before it is slowed down.
	useWindow = 500 * time.Millisecond
	// leastUse is what one counts as using that has rested just then, in microseconds per period: it is not to be starved for that.
	leastUse = cpuPeriod / 10
)

// Throttle implements [migrate.SourceEngine].
func (r *Runtime) Throttle(ctx context.Context, a migrate.Attempt, share float64) error {
	if err := r.throttle(ctx, a, share); err != nil {
		return fmt.Errorf("throttle %s: %w", a.Container.CTID, err)
	}
	return nil
}

// throttle goes by what the container uses, not by what it may: a single thread would not notice that it has only a sixteenth of 64 processors.
func (r *Runtime) throttle(ctx context.Context, a migrate.Attempt, share float64) error {
	m, cfg, err := r.newCgroups(a.Container)
	if err != nil {
		return err
	}
	own := cfg.Cgroups.Resources.CpuQuota
	if share >= 1 {
		return setCPUQuota(m, own)
	}
	s := r.moves.source(a)
	if s.cpuUse == 0 {
		use, err := cpuUse(ctx, m)
		if err != nil {
			return err
		}
		if s.cpuUse = max(use, leastUse); own > 0 {
			s.cpuUse = min(s.cpuUse, own)
		}
	}
	return setCPUQuota(m, max(int64(float64(s.cpuUse)*share), minCPUQuota))
}

// cpuUse measures how much CPU time a container takes, in microseconds per period.
func cpuUse(ctx context.Context, m cgroups.Manager) (int64, error) {
	start := time.Now()
	before, err := m.GetStats()
	if err != nil {
		return 0, err
	}
	if wait(ctx, useWindow); ctx.Err() != nil {
		return 0, ctx.Err()
	}
	after, err := m.GetStats()
	if err != nil {
		return 0, err
	}
	used := time.Duration(after.CpuStats.CpuUsage.TotalUsage - before.CpuStats.CpuUsage.TotalUsage)
	return int64(cpuPeriod * used.Seconds() / time.Since(start).Seconds()), nil
}
