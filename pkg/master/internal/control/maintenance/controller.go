// Package maintenance owns evacuations, restores and rolling maintenance, and the drain state of nodes.
//
// All progress is in the records: a migration is queued in the transaction that notes it in its job, so a new leader continues where
// the last one stopped.
package maintenance

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Mover queues and cancels migrations.
type Mover interface {
	Estimate(tx *placement.Txn, c cluster.Container, to string, r migration.Request, now time.Time) cluster.Prediction
	Enqueue(*placement.Txn, cluster.Container, migration.Request, time.Time) (cluster.Migration, error)
	Cancel(tx *store.Tx, id, by string, now time.Time) (logged func(), err error)
}

// Controller plans and runs the jobs of one term.
type Controller struct {
	Context context.Context // of the term
	Self    string          // ID of this master
	Mover   Mover
	Masters Masters
	Balance Balancer
	Usage   func(cluster.Container) *cluster.Usage // nil if unknown
	// Blockers asks a node's agent what prevents a live migration.
	Blockers func(ctx context.Context, n cluster.Node, c cluster.Container) (found cluster.Blockers, warning string, err error)
	// SurveyGateway asks a gateway about its connections.
	SurveyGateway func(ctx context.Context, n cluster.Node, def cluster.NetworkDef, count bool) (cluster.GatewaySurvey, error)

	Preview func(context.Context, func(*placement.Txn) error) error

	// Used by Jobs only.
	nextHandover time.Time
	nextReplan   map[string]time.Time // by job
	// Used by Rollings only: since when the survey of a job's next batch has been failing.
	unsurveyed map[string]time.Time
}

// tick is how often open jobs are checked for backoffs and deadlines.
const tick = time.Second

func running(j *cluster.Maintenance) bool { return j.State.Open() }

// Jobs is the reconciler of evacuations, restores and drain states.
func (ctl *Controller) Jobs(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	out := outOfService(st)
	if self, _ := st.Masters().Get(ctl.Self); hostedOn(self, out) {
		wake = now.Add(handoverRetry)
		if ctl.handOver(st, out, now) {
			return nil, wake
		}
	}
	if ctl.nextReplan == nil {
		ctl.nextReplan = map[string]time.Time{}
	}
	for job := range st.Maintenance().Where(running) {
		wake = now.Add(tick)
		steps = append(steps, reconcile.Step{What: job.Summary(), Reserve: func(tx *placement.Txn) (func(), error) {
			return ctl.advance(tx, seen, job.ID, now.UTC())
		}})
	}
	for _, n := range out {
		if n.Maintenance.State != cluster.NodeDraining && n.Maintenance.State != drainState(st, n) {
			steps = append(steps, reconcile.Step{What: "drain state of " + n.Name, Do: func(tx *store.Tx) (func(), error) {
				refreshDrainState(tx, n.Name, now.UTC())
				return nil, nil
			}})
		}
	}
	return steps, wake
}

// JobID is the ID of a maintenance record among all jobs.
func JobID(id string) string { return "maintenance/" + id }

func nextID(tx *store.Tx) string { return strconv.FormatUint(tx.Next("maintenance"), 10) }

// clip keeps a job with many reasons within the size limit of a record.
func clip(text string) string {
	const limit = 400
	if text = record.ClipText(text); len(text) > limit {
		return strings.ToValidUTF8(text[:limit], "") + "..."
	}
	return text
}

// brief joins the first few items.
func brief(items []string) string {
	const shown = 5
	if len(items) > shown {
		return fmt.Sprintf("%s; and %d more", strings.Join(items[:shown], "; "), len(items)-shown)
	}
	return strings.Join(items, "; ")
}

func label(mv cluster.PlannedMove) string {
	return record.Label(cluster.Container{CTID: mv.CTID, Name: mv.Name})
}
