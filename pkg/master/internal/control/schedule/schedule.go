// Package schedule begins the backups that are due.
package schedule

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // every master reads a zone in the same way

	"github.com/robfig/cron/v3"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// maxExpression is the length of the longest cron expression, in bytes.
const maxExpression = 200

// Next returns the first time after now that a cron expression names. It is in UTC unless it begins with CRON_TZ=.
func Next(expression string, now time.Time) (time.Time, error) {
	expression = strings.Join(strings.Fields(expression), " ")
	if len(expression) > maxExpression || strings.Contains(expression, "TZ=") && !strings.Contains(expression, " ") { // the parser would panic
		return time.Time{}, errors.New("not a cron expression")
	}
	s, err := cron.ParseStandard(expression)
	if err != nil {
		return time.Time{}, err
	}
	if period, ok := strings.CutPrefix(expression, "@every "); ok {
		if d, _ := time.ParseDuration(period); d < time.Second { // the parser would round it up
			return time.Time{}, errors.New("the period is shorter than a second")
		}
	}
	next := s.Next(now.UTC()).UTC()
	if next.IsZero() {
		return next, errors.New("that time never comes")
	}
	return next, nil
}

// Backups is the reconciler. A node runs one backup to a repository at a time, the longest overdue first. A backup that cannot begin stays
// due, and times that were missed count as one.
func Backups(st *store.State, _ session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	var due []cluster.Container
	busy := map[string]bool{} // nodes
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Task.Open || c.Backups.Schedule != "" }) {
		switch {
		case c.Task.Open:
			busy[c.Node] = busy[c.Node] || c.Task.Repository != ""
		case now.Before(c.Backups.Next):
			wake = reconcile.Soonest(wake, now.Add(c.Backups.Next.Sub(now)))
		default:
			due = append(due, c)
		}
	}
	slices.SortFunc(due, func(a, b cluster.Container) int {
		return cmp.Or(a.Backups.Next.Compare(b.Backups.Next), cmp.Compare(a.CTID, b.CTID))
	})
	for _, c := range due {
		n, _ := st.Nodes().Get(c.Node)
		if busy[c.Node] || n.Maintenance.State == cluster.NodeDraining || record.CanOpenTask(st, st.Migrations(), c, n, cluster.TaskBackup) != nil {
			continue
		}
		busy[c.Node] = true
		steps = append(steps, reconcile.Step{What: "backup of container " + c.CTID, Do: func(tx *store.Tx) (func(), error) { return begin(tx, c.CTID, now) }})
	}
	return steps, wake
}

func begin(tx *store.Tx, ctid string, now time.Time) (logged func(), err error) {
	c, _ := tx.Containers().Get(ctid)
	b := c.Backups
	if b.Schedule == "" || now.Before(b.Next) {
		return nil, nil
	}
	if record.OpenTask(tx, &c, cluster.Task{Kind: cluster.TaskBackup, Repository: b.Repository, Keep: b.Keep}, now.UTC()) != nil {
		return nil, nil
	}
	if c.Backups.Next, err = Next(b.Schedule, now); err != nil { // it was stored by a release that reads more
		c.Backups.Next = now.UTC().Add(24 * time.Hour)
		slog.Error("the next backup is in a day", "ctid", ctid, "schedule", b.Schedule, "err", err)
	}
	c.Changed = now.UTC()
	tx.Containers().Put(c)
	return func() { slog.Info("scheduled backup begins", "ctid", ctid, "repository", b.Repository) }, nil
}
