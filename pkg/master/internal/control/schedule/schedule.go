// Package schedule begins the backups that are due, and prunes their repositories.
package schedule

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // every master reads a zone in the same way

	"github.com/robfig/cron/v3"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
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
	s, err := cron.ParseStandard(sundayAsZero(expression))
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

// endsOnSevenRE matches 7 and FIRST-7, each perhaps with a step.
var endsOnSevenRE = regexp.MustCompile(`^(?:(\w+)-)?0*7(?:/([1-9][0-9]?))?$`)

// sundayAsZero rewrites the day of the week 7, which cron knows and the parser does not.
func sundayAsZero(expression string) string {
	fields := strings.Fields(expression)
	if len(fields) < 5 {
		return expression
	}
	days := strings.Split(fields[len(fields)-1], ",")
	for i, day := range days {
		m := endsOnSevenRE.FindStringSubmatch(day)
		if m == nil {
			continue
		}
		first, err := strconv.Atoi(cmp.Or(m[1], "7"))
		if err != nil {
			first = slices.Index([]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}, strings.ToLower(m[1]))
		}
		step, _ := strconv.Atoi(cmp.Or(m[2], "1")) // the pattern has checked it
		var listed []string
		for d := first; d >= 0 && d <= 7; d += step {
			listed = append(listed, strconv.Itoa(d%7))
		}
		days[i] = cmp.Or(strings.Join(listed, ","), day) // the parser says what is wrong
	}
	fields[len(fields)-1] = strings.Join(days, ",")
	return strings.Join(fields, " ")
}

// Due is a scheduled backup whose time has come.
type Due struct {
	cluster.Container
	Wait string // why it cannot begin; empty: it can
}

// Queue lists the backups that are due, the longest overdue first, and says when the next one will be. A node runs one backup to a
// repository at a time. Times that were missed count as one.
func Queue(st *store.State, seen session.Snapshot, now time.Time) (due []Due, next time.Time) {
	slots := map[string]string{} // by node: the container that has it
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Task.Open || c.Backups.Schedule != "" }) {
		if c.Task.Open && c.Task.Repository != "" {
			slots[c.Node] = c.CTID
		}
		switch {
		case c.Backups.Schedule == "":
		case now.Before(c.Backups.Next):
			next = reconcile.Soonest(next, now.Add(c.Backups.Next.Sub(now)))
		default:
			due = append(due, Due{Container: c})
		}
	}
	slices.SortFunc(due, func(a, b Due) int {
		return cmp.Or(a.Backups.Next.Compare(b.Backups.Next), cmp.Compare(a.CTID, b.CTID))
	})
	for i := range due {
		d := &due[i]
		n, _ := st.Nodes().Get(d.Node)
		repo, _ := st.Repositories().Get(d.Backups.Repository)
		switch err := record.CanOpenTask(st, st.Migrations(), d.Container, n, cluster.TaskBackup); {
		case err != nil:
			d.Wait = rpcerr.Message(err)
		case d.AwaitsRestart():
			d.Wait = "it is about to be restarted"
		case n.Maintenance.State == cluster.NodeDraining:
			d.Wait = "its node " + d.Node + " is being evacuated"
		case slots[d.Node] != "":
			d.Wait = fmt.Sprintf("%s runs one backup at a time, and that of %s comes first", d.Node, slots[d.Node])
		case holdsBackups(st, seen, repo, now):
			d.Wait = fmt.Sprintf("%s is being pruned (job %s)", repo.Name, PruneJob(repo.Name))
		default:
			slots[d.Node] = d.CTID
		}
	}
	return due, next
}

// Backups is the reconciler of backups and prunes.
func Backups(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	steps = inheritances(st, now) // first: no backup begins by a policy that has changed
	due, wake := Queue(st, seen, now)
	for _, d := range due {
		if d.Wait == "" {
			steps = append(steps, reconcile.Step{What: "backup of container " + d.CTID, Do: func(tx *store.Tx) (func(), error) { return begin(tx, d.CTID, now) }})
		}
	}
	more, again := prunes(st, seen, due, now)
	return append(steps, more...), reconcile.Soonest(wake, again)
}

func begin(tx *store.Tx, ctid string, now time.Time) (logged func(), err error) {
	c, _ := tx.Containers().Get(ctid)
	b := c.Backups
	if b.Schedule == "" || now.Before(b.Next) {
		return nil, nil
	}
	if record.OpenTask(tx, &c, cluster.Task{Kind: cluster.TaskBackup, Repository: b.Repository, Keep: b.Keep, Exclude: b.Exclude}, now.UTC()) != nil {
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
