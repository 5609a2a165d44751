package schedule

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// restic removes backups only while it has a repository to itself. So a prune begins when no backup runs, holds scheduled backups back,
// and gives way to any backup that begins all the same.

const (
	freePeriod   = 24 * time.Hour   // between two runs of `restic prune`
	retryPause   = 15 * time.Minute // after a prune has failed or was cancelled
	maxPostponed = 6 * time.Hour    // then scheduled backups make room for a prune
	maxExpiries  = 50               // in one prune: their records share a transaction
)

// PruneJob is the ID of a repository's prune among all jobs.
func PruneJob(repository string) string { return "prune/" + repository }

func expiriesOf(st *store.State, repository string) []cluster.Expiry {
	all := slices.Collect(st.Expiries().Where(func(e *cluster.Expiry) bool { return e.Repository == repository }))
	slices.SortFunc(all, func(a, b cluster.Expiry) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.CTID, b.CTID)) })
	return all
}

// Pending is a prune that has work to do and has not begun.
type Pending struct {
	cluster.Prune           // as it would begin; without a node if none can run it
	Since         time.Time // when its oldest work became due
	Wait          string    // why it cannot begin; empty: it can
}

// plan works out a repository's next prune, regardless of backups. It returns nil if nothing is due.
func plan(st *store.State, r cluster.Repository, now time.Time) *Pending {
	all, freeAt := expiriesOf(st, r.Name), r.Freed.Add(freePeriod)
	mayFree := cluster.Come(freeAt, now, freePeriod)
	if r.Prune.Open || len(all) == 0 && !(r.Unfreed && mayFree) {
		return nil
	}
	p := &Pending{Prune: cluster.Prune{Repository: r.Name, Unfreed: r.Unfreed}, Since: freeAt}
	if len(all) > 0 {
		p.Since = all[0].Since
	} else if r.Freed.IsZero() {
		p.Since = r.Prune.Began
	}
	if !cluster.Come(r.RetryAt, now, retryPause) {
		p.Wait = fmt.Sprintf("it is tried again at %s UTC: %s", r.RetryAt.UTC().Format(time.TimeOnly), cmp.Or(r.Prune.Interrupted, r.Prune.Error))
		return p
	}
	able := ableNodes(st, r)
	local := slices.IndexFunc(all, func(e cluster.Expiry) bool { return e.Local && slices.Contains(able, e.Node) })
	shared := slices.DeleteFunc(slices.Clone(all), func(e cluster.Expiry) bool { return e.Local })
	switch {
	case local >= 0:
		p.Node, p.Free = all[local].Node, true
		p.Expiries = slices.DeleteFunc(all, func(e cluster.Expiry) bool { return !e.Local || e.Node != p.Node })
	case len(able) == 0:
		p.Wait = "no upgraded node that is online knows the repository"
	case len(shared) == 0 && len(all) > 0 && !(r.Unfreed && mayFree):
		p.Wait = fmt.Sprintf("the other nodes know another repository as %s than %s, which is not online or not upgraded", r.Name, all[0].Node)
	default:
		p.Node, p.Expiries, p.Free = sparing(st, able)[0], shared, mayFree && len(shared) <= maxExpiries
	}
	p.Expiries = p.Expiries[:min(len(p.Expiries), maxExpiries)]
	return p
}

// ableNodes lists the nodes that can prune r, the best first: those in service, beginning with the last one, whose cache is warm, or
// after a failure with the one after it.
func ableNodes(st *store.State, r cluster.Repository) (names []string) {
	nodes := slices.Collect(st.Nodes().Where(func(n *cluster.Node) bool { return n.State == cluster.NodeOnline && n.KnowsRepository(r.Name) }))
	rank := func(n cluster.Node) (rank int) {
		if n.Maintenance.State != "" {
			rank = 2
		}
		if n.Name < r.Prune.Node || n.Name == r.Prune.Node && r.Prune.Error != "" {
			rank++
		}
		return rank
	}
	slices.SortFunc(nodes, func(a, b cluster.Node) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a.Name, b.Name)) })
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}

// holdsBackups reports whether scheduled backups to r wait for its prune. They do not while that waits for a lock which would let them run.
func holdsBackups(st *store.State, seen session.Snapshot, r cluster.Repository, now time.Time) bool {
	if r.Prune.Open {
		return r.Prune.Interrupted == "" && seen.PruneOf(r.Prune).LockWait != vzpb.LockWait_LOCK_WAIT_SHARED
	}
	if r.Name == "" || now.Sub(r.Prune.Ended) < maxPostponed {
		return false
	}
	p := plan(st, r, now)
	return p != nil && p.Wait == "" && now.Sub(p.Since) >= maxPostponed
}

// backupTo names a container whose backup to a repository runs, is about to or is being restored; empty if there is none.
func backupTo(st *store.State, due []Due, repository string) string {
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		return c.Task.Open && cmp.Or(c.Task.Repository, c.Task.Source.Repository) == repository
	}) {
		return c.CTID
	}
	for _, d := range due {
		if d.Wait == "" && d.Backups.Repository == repository {
			return d.CTID
		}
	}
	return ""
}

// NextPrune returns the prune of r that is due, or nil. due is from [Queue].
func NextPrune(st *store.State, r cluster.Repository, due []Due, now time.Time) *Pending {
	p := plan(st, r, now)
	if p != nil && p.Wait == "" {
		if ctid := backupTo(st, due, r.Name); ctid != "" {
			p.Wait = "the backup of " + ctid + " uses the repository"
		}
	}
	return p
}

func prunes(st *store.State, seen session.Snapshot, due []Due, now time.Time) (steps []reconcile.Step, wake time.Time) {
	for r := range st.Repositories().All() {
		for _, at := range []time.Time{r.RetryAt, r.Freed.Add(freePeriod)} {
			if at.After(now) {
				wake = reconcile.Soonest(wake, now.Add(at.Sub(now)))
			}
		}
		change := nextChange(st, seen, r, due, now)
		if change == nil {
			continue
		}
		steps = append(steps, reconcile.Step{What: "prune of " + r.Name, Do: func(tx *store.Tx) (func(), error) {
			is, _ := tx.Repositories().Get(r.Name)
			if is.Prune.ID != r.Prune.ID || is.Prune.Open != r.Prune.Open || !is.RetryAt.Equal(r.RetryAt) {
				return nil, nil
			}
			change(tx, &is)
			tx.Repositories().Put(is)
			return func() {
				p := is.Prune
				slog.Info("prune", "repository", r.Name, "node", p.Node, "open", p.Open, "interrupted", p.Interrupted, "removed", p.Removed, "err", p.Error)
			}, nil
		}})
	}
	return steps, wake
}

// nextChange returns what begins, interrupts or ends r's prune, or nil.
func nextChange(st *store.State, seen session.Snapshot, r cluster.Repository, due []Due, now time.Time) func(*store.Tx, *cluster.Repository) {
	if !r.Prune.Open {
		p := NextPrune(st, r, due, now)
		if p == nil || p.Wait != "" {
			return nil
		}
		p.Pinned = pinned(st, p.Prune)
		p.ID, p.Open, p.Began = max(r.Prune.ID+1, uint64(max(now.UnixMilli(), 0))), true, now.UTC() // as the IDs of tasks
		return func(_ *store.Tx, r *cluster.Repository) { r.Prune, r.RetryAt = p.Prune, time.Time{} }
	}
	if result := seen.PruneOf(r.Prune).Result; result != nil {
		return func(tx *store.Tx, r *cluster.Repository) { endPrune(tx, r, *result, now) }
	}
	if n, ok := st.Nodes().Get(r.Prune.Node); !ok || n.State == cluster.NodeOffline || !n.KnowsRepository(r.Name) {
		return func(tx *store.Tx, r *cluster.Repository) {
			retryAt := r.RetryAt
			endPrune(tx, r, cluster.PruneResult{Error: "the node went offline, or no longer knows the repository"}, now)
			r.RetryAt, r.Unfreed = retryAt, true // another node goes on at once
		}
	}
	if ctid := backupTo(st, nil, r.Name); ctid != "" && r.Prune.Interrupted == "" {
		return func(_ *store.Tx, r *cluster.Repository) {
			r.Prune.Interrupted = cmp.Or(r.Prune.Interrupted, "it was interrupted for the backup of "+ctid)
		}
	}
	return nil
}

func endPrune(tx *store.Tx, r *cluster.Repository, result cluster.PruneResult, now time.Time) {
	p := &r.Prune
	result.Applied, result.Missing = min(max(result.Applied, 0), len(p.Expiries)), result.Missing[:min(len(result.Missing), len(p.Expiries))]
	p.Open, p.PruneResult, p.Ended = false, result, now.UTC()
	noteSpared(tx.State(), r)
	for i, e := range p.Expiries[:result.Applied] {
		switch is, ok := tx.Expiries().Get(e.ID()); {
		case !ok:
		case is.ResticID != e.ResticID: // of a later backup
			is.Since = p.Began
			tx.Expiries().Put(is)
		case slices.Contains(result.Missing, i) && e.Node != p.Node:
			is.Local = true
			tx.Expiries().Put(is)
		default:
			tx.Expiries().Delete(e.ID())
		}
	}
	if local := len(p.Expiries) > 0 && p.Expiries[0].Local; !local {
		if r.Unfreed = r.Unfreed || result.Removed > 0; result.Freed {
			r.Unfreed, r.Freed = false, p.Ended
		}
	}
	switch {
	case result.Error == "":
		p.Interrupted, r.LastError = "", ""
	case p.Interrupted != "":
		p.Error = ""
	default:
		r.LastError, r.RetryAt = "on "+p.Node+": "+result.Error, p.Ended.Add(retryPause)
	}
}

// CancelPrune interrupts a repository's prune, or postpones one that is due.
func CancelPrune(tx *store.Tx, repository, by string, now time.Time) error {
	r, _ := tx.Repositories().Get(repository)
	if !r.Prune.Open && plan(tx.State(), r, now) == nil {
		return rpcerr.Refuse("job %s has ended", PruneJob(repository))
	}
	r.Prune.Interrupted, r.RetryAt = "cancelled by "+by, now.Add(retryPause)
	tx.Repositories().Put(r)
	return nil
}
