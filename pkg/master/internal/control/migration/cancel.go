package migration

import (
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// cancelled begins the reason of a cancelled migration.
const cancelled = "cancelled"

// Cancelled reports whether m was aborted on request.
func Cancelled(m cluster.Migration) bool {
	return m.Diagnostic.OrLegacy(m.Reason).Code == cluster.CodeCancelled
}

// Cancel aborts a migration. It writes the same records as the commit, so only one of the two can be stored; after the commit it
// returns a permanent refusal. by names who asked. Call logged once the transaction is stored.
func (q *Queue) Cancel(tx *store.Tx, id, by string, now time.Time) (logged func(), err error) {
	m, ok := tx.Migrations().Get(id)
	if !ok {
		return nil, rpcerr.NotFound("migration %q: unknown; %s shows the jobs", cluster.Ref{Kind: "migration", Name: id}, diag.Do("job list"))
	}
	c, _ := tx.Containers().Get(m.CTID)
	switch {
	case m.Checking():
		return nil, rpcerr.Refuse("migration %s: too late to cancel, container %s runs on %s; its health check ends within %v, and then you can migrate it back to %s",
			id, m.CTID, m.Target, m.HealthWait(c.Spec), m.Source)
	case m.Phase == cluster.PhaseCommitted || m.Phase == cluster.PhaseDone:
		return nil, rpcerr.Refuse("migration %s: too late to cancel, container %s is committed to %s; migrate it back to %s instead", id, m.CTID, m.Target, m.Source)
	case m.Phase.Decided():
		return func() {}, nil // aborted already
	case c.Adopt:
		return nil, record.Unlocked(tx, c)
	}
	was, steps := m, abort(m, cancelled+" by "+by, now.Add(q.Timeouts.Finish))
	for _, ch := range steps {
		if err := migrate.Apply(&m, &c, ch, now); err != nil {
			return nil, err
		}
	}
	m.Diagnostic = cluster.Diagnostic{Code: cluster.CodeCancelled}
	tx.Migrations().Put(m)
	tx.Containers().Put(c)
	return func() { logMigration(q.Term, was, m, steps) }, nil
}

// abort returns the steps that abort m. Agents do not hear of a queued migration, so there is no cleanup to wait for.
func abort(m cluster.Migration, reason string, deadline time.Time) []migrate.Change {
	steps := []migrate.Change{{To: cluster.PhaseAborting, Reason: reason, Deadline: deadline}}
	if m.Phase == cluster.PhasePending {
		steps = append(steps, migrate.Change{To: cluster.PhaseFailed})
	}
	return steps
}
