package master

import (
	"fmt"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/gc"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/maintenance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/rebalance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func allOf(n int64, got int) error {
	if int64(got) != n {
		return fmt.Errorf("%d of %d", got, n)
	}
	return nil
}

// collects stores n records, and tells whether any is garbage so much later.
func (w *world) collects(n int64, later time.Duration, put func(tx *store.Tx, id string, now time.Time)) error {
	now := time.Now()
	w.store(n, func(tx *store.Tx, i int64) { put(tx, fmt.Sprint(1000+i), now) })
	if steps, _ := gc.Reconcile(w.state(), session.Snapshot{}, now.Add(later)); len(steps) > 0 {
		return fmt.Errorf("it removes %s", steps[0].What)
	}
	return nil
}

func TestLimitsOfHistory(t *testing.T) {
	migration := func(tx *store.Tx, id string, at time.Time, source cluster.SourceStep) {
		m := cluster.Migration{ID: id, Closed: true, Phase: cluster.PhaseDone, Changed: at}
		m.From.Step = source
		tx.Migrations().Put(m)
	}
	nextJob := func(tx *store.Tx, _ int64) { maintenance.Save(tx, cluster.Maintenance{State: cluster.JobDone}) }
	for name, try := range map[string]func(w *world, n int64) error{
		"ended migrations": func(w *world, n int64) error {
			return w.collects(n, 0, func(tx *store.Tx, id string, now time.Time) { migration(tx, id, now, cluster.SourceDestroyed) })
		},
		"age of a further one that a node has not cleaned up": func(w *world, n int64) error {
			return w.collects(gc.KeepMigrations+1, time.Duration(n), func(tx *store.Tx, id string, now time.Time) { migration(tx, id, now, cluster.SourceShipped) })
		},
		"destroyed containers that are remembered": func(w *world, n int64) error {
			return w.collects(n, 0, func(tx *store.Tx, id string, now time.Time) { tx.Gone().Put(cluster.Gone{CTID: id, When: now}) })
		},
		"age of an operation key": func(w *world, n int64) error {
			return w.collects(1, time.Duration(n), func(tx *store.Tx, id string, now time.Time) {
				tx.Operations().Put(cluster.Operation{Key: id, Created: now})
			})
		},
		"age of an ended batch": func(w *world, n int64) error {
			return w.collects(1, time.Duration(n), func(tx *store.Tx, id string, now time.Time) {
				tx.Batches().Put(cluster.Batch{ID: id, State: cluster.JobDone, Changed: now})
			})
		},
		"ended evacuations and their plans": func(w *world, n int64) error {
			for range n + 1 {
				w.store(1, nextJob)
			}
			return allOf(n, w.state().Maintenance().Len()-1)
		},
		"ended rolling jobs": func(w *world, n int64) error {
			w.store(n, func(tx *store.Tx, i int64) {
				tx.Rollings().Put(cluster.Rolling{ID: fmt.Sprint(1000 + i), State: cluster.JobDone})
			})
			w.store(1, nextJob)
			return allOf(n, w.state().Rollings().Len())
		},
		"ended plans of rebalancing": func(w *world, n int64) error {
			w.store(n, func(tx *store.Tx, i int64) {
				tx.Plans().Put(cluster.Plan{ID: fmt.Sprint(i), State: cluster.PlanStopped})
			})
			w.store(1, func(tx *store.Tx, _ int64) { rebalance.Supersede(tx, "a newer plan", time.Now()) })
			return allOf(n, w.state().Plans().Len())
		},
	} {
		limittest.Try(t, name, func(t *testing.T, n int64) (err error) {
			inWorld(t, 1, nil, func(w *world) {
				w.settle(time.Second) // the master's own collection has run, and rests
				err = try(w, n)
			})
			return err
		})
	}
}

func TestLimitOfAuditRecords(t *testing.T) {
	limittest.Try(t, "audit records in an answer", func(t *testing.T, n int64) (short error) {
		filled := func(i int, c *Config) {
			audited(t)(i, c)
			for range n {
				if _, err := c.Audit.Append(audit.Record{Event: audit.Begin}, false); err != nil {
					t.Fatal(err)
				}
			}
		}
		inWorldOf(t, 1, nil, filled, func(w *world) {
			c, done := w.client(0)
			defer done()
			r, err := c.ReadAudit(w.ctx, &vzpb.ReadAuditRequest{Limit: uint32(n)})
			w.succeeds(nil, err)
			short = allOf(n, len(decodeJSON[[]audit.Record](w.t, r.RecordsJson)))
		})
		return short
	})
}
