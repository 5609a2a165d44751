package migration

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/health"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// healthGrace is how long the leader waits beyond the time that a check may take, as for an agent that restarts.
const healthGrace = 30 * time.Second

// checked tells whether a migration that begins now gets a health check. Only the source knows whether the default applies to the guest.
func checked(st *store.State, m *cluster.Migration) bool {
	if m.Phase != cluster.PhasePending || m.Rehearse || m.Mode == cluster.ModeCold || st.FormatInForce() < cluster.Format6 {
		return false
	}
	c, _ := st.Containers().Get(m.CTID)
	return c.Spec.HealthCheck != cluster.HealthCheckNone
}

// heldForHealth tells whether a queued migration has to wait, since its job has moved a guest whose check is open, or has failed.
func heldForHealth(st *store.State, m *cluster.Migration, online func(node string) bool) bool {
	var running []string
	plan, _ := st.Plans().Get(m.Plan)
	for _, s := range plan.Steps {
		if s.State == cluster.StepMoving {
			running = append(running, s.Migration)
		}
	}
	if id, ok := strings.CutPrefix(m.Job, "maintenance/"); ok {
		job, _ := st.Maintenance().Get(id)
		if job.Paused && job.Diagnostic.Code == cluster.CodeUnhealthyAfterMove {
			return true
		}
		for _, mv := range job.Moves {
			if mv.State == cluster.MoveRunning && !job.Options.IgnoreHealth && mv.Diagnostic.Code != cluster.CodeUnhealthyAfterMove {
				running = append(running, mv.Migration)
			}
		}
	}
	return slices.ContainsFunc(running, func(id string) bool {
		o, _ := st.Migrations().Get(id)
		return o.Checking() || o.Health.State == cluster.HealthFailed || o.Phase == cluster.PhaseCommitted && o.Health.Open() && online(o.Target)
	})
}

// healthDelay is how much of the present phase the source's check may have taken.
func healthDelay(m cluster.Migration) time.Duration {
	if m.Phase == cluster.PhasePrepare && m.Health.State != "" && m.Health.State != cluster.HealthRequested {
		return health.TryLimit
	}
	return 0
}

// healthPass follows the health check of one migration through one pass.
type healthPass struct {
	m              *cluster.Migration
	c              *cluster.Container // nil: it is gone
	source, target cluster.Node
	seen           session.Snapshot
	now            time.Time
}

// merge takes over what the agents have found, and gives up on a result that cannot come. since is when this leader first saw the phase.
// It tells whether the check has ended by that, and else when it is given up.
func (p healthPass) merge(since time.Time) (ended bool, deadline time.Time) {
	m := p.m
	if m.Phase == cluster.PhaseAborting || m.Phase == cluster.PhaseFailed {
		m.Health = cluster.MoveHealth{}
	}
	if s, _ := session.SideOf(p.seen.Nodes[m.Source], m.ID, session.RoleSource); m.Health.State == cluster.HealthRequested && s.Health != nil {
		m.Health = *s.Health // it is stored with the next step
	}
	if !m.Checking() {
		return false, deadline
	}
	if p.c == nil {
		m.Health = unknownHealth("the container is gone")
		return true, deadline
	}
	deadline = since.Add(m.HealthWait(p.c.Spec) + health.Pause + health.TryLimit + healthGrace)
	if m.Health = p.result(deadline); m.Health.Open() {
		return false, deadline
	}
	switch h := m.Health; {
	case h.State == cluster.HealthFailed:
		p.c.Unhealthy = cluster.Unhealthy{Migration: m.ID, Job: m.Job, From: m.Source, To: m.Target, Detail: h.Detail, At: p.now.UTC(), RunGen: p.c.RunGen}
	case h.State == cluster.HealthPassed && h.Detail == "": // else units are still failed
		p.c.Unhealthy = cluster.Unhealthy{}
	}
	return true, time.Time{}
}

// result is the target's answer, or why there will be none, or else what the record has.
func (p healthPass) result(deadline time.Time) cluster.MoveHealth {
	m := p.m
	side, _ := session.SideOf(p.seen.Nodes[m.Target], m.ID, session.RoleTarget)
	switch {
	case m.Health.State == cluster.HealthRequested && p.source.Info.Features.Format < cluster.Format6:
		return unknownHealth("the agent of %s is too old for health checks", m.Source)
	case m.Health.State == cluster.HealthRequested:
		return unknownHealth("%s has not reported how it was before", m.Source)
	case side.Health != nil:
		return *side.Health
	case p.target.Info.Features.Format < cluster.Format6:
		return unknownHealth("the agent of %s is too old for health checks", m.Target)
	case p.target.State == cluster.NodeOffline || p.target.Name == "" || p.c.Node != m.Target:
		return unknownHealth("node %s went offline", m.Target)
	case !p.now.Before(deadline):
		return unknownHealth("%s has not reported a result in time", m.Target)
	}
	return m.Health
}

func unknownHealth(format string, args ...any) cluster.MoveHealth {
	return cluster.MoveHealth{State: cluster.HealthUnknown, Detail: fmt.Sprintf(format, args...)}
}

// awaitHealth keeps a migration open, and its container locked, until its check has a result.
func awaitHealth(m cluster.Migration, steps []migrate.Change) []migrate.Change {
	if m.Checking() && len(steps) == 1 && steps[0].Close {
		return nil
	}
	return steps
}

// explainHealth makes a failed check the migration's reason, if it has no other. Clients of any age show that.
func explainHealth(m *cluster.Migration) {
	if m.Health.State == cluster.HealthFailed && m.Reason == "" {
		note, d := m.HealthNote()
		m.Reason, m.Diagnostic = "the guest "+note, d
	}
}
