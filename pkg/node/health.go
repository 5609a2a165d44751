package node

import (
	"context"

	"github.com/vzcluster/vzcluster/internal/health"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// checkBefore is the source's health check. It has ended, with all its processes, before the migration looks at the container.
func (a *Agent) checkBefore(m *migration) {
	a.noteHealth(m, health.Before(a.ctx, a.rt.prober, m.begin.Attempt.Container))
}

// checkAfter runs the target's health check for as long as the masters wait for it. A restarted agent begins it again. Called with mu held.
func (a *Agent) checkAfter(m *migration) {
	d := *m.latest
	switch due := m.begin.Role == migrate.RoleTarget && d.Migration.Checking(); {
	case due && m.endCheck == nil:
		var ctx context.Context
		ctx, m.endCheck = context.WithCancel(a.ctx)
		c := m.begin.Attempt.Container
		a.tasks.Go(func() error {
			a.noteHealth(m, health.After(ctx, a.rt.prober, c, d.Migration.Health, d.Migration.HealthWait(c.Spec)))
			return nil
		})
	case !due && m.endCheck != nil:
		m.endCheck()
	}
}

// noteHealth keeps a result for the reports, unless the agent's own end may have caused it.
func (a *Agent) noteHealth(m *migration, found cluster.MoveHealth) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ctx.Err() != nil || a.shuttingDown {
		return
	}
	if m.health = &found; m.begin.Role == migrate.RoleTarget { // the source's goes with its next step
		a.wake()
	}
}
