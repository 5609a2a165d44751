// Package gc removes expired records.
package gc

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// What is kept, for how long.
const (
	KeepMigrations = 1000           // closed ones
	KeepOperations = 24 * time.Hour // an operation key may be asked for so long
	keepGone       = 10000          // tombstones: the newest
	BatchSize      = 50             // records in one transaction
	garbagePeriod  = 10 * time.Minute
	keepTokens     = 24 * time.Hour // after they have ended
	// worthless: every certificate that was given before has ended, with a day for clocks that differ.
	worthless = identity.LeafLife + 24*time.Hour
	// keepUnclean is how long a closed migration is kept at least if a side has not been seen to clean up: the answer to an agent
	// that comes back with a frozen copy must still be there.
	keepUnclean = 90 * 24 * time.Hour
)

// Reconcile is the reconciler that removes records that nobody needs any more.
func Reconcile(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	var ops []string
	for o := range st.Operations().All() {
		if now.Sub(o.Created) > KeepOperations {
			ops = append(ops, o.Key)
		}
	}
	add := func(what string, ids []string, del func(tx *store.Tx, id string)) {
		for batch := range slices.Chunk(ids, BatchSize) {
			steps = append(steps, reconcile.Step{What: what, Do: func(tx *store.Tx) (func(), error) {
				for _, id := range batch {
					del(tx, id)
				}
				return nil, nil
			}})
		}
	}
	add("old operations", ops, func(tx *store.Tx, id string) { tx.Operations().Delete(id) })
	add("old migrations", oldMigrations(st, seen, now), func(tx *store.Tx, id string) {
		// Closed is for ever, so the plan still holds.
		tx.Migrations().Delete(id)
	})
	add("old tombstones", oldGone(st, seen), func(tx *store.Tx, id string) { tx.Gone().Delete(id) })
	var batches []string
	for b := range st.Batches().Where(func(b *cluster.Batch) bool { return !b.State.Open() && now.Sub(b.Changed) > KeepOperations }) {
		batches = append(batches, b.ID)
	}
	add("old batches", batches, func(tx *store.Tx, id string) { tx.Batches().Delete(id) })
	var tokens, revocations, authorities []string
	for t := range st.Tokens().All() {
		if now.Sub(t.Expires) > keepTokens {
			tokens = append(tokens, t.ID)
		}
	}
	for r := range st.Revocations().All() {
		if now.Sub(r.At) > worthless {
			revocations = append(revocations, cluster.RevocationID(r.Kind, r.Name))
		}
	}
	for a := range st.Authorities().All() {
		if !a.Replaced.IsZero() && now.Sub(a.Replaced) > worthless {
			authorities = append(authorities, a.ID)
		}
	}
	add("old join tokens", tokens, func(tx *store.Tx, id string) { tx.Tokens().Delete(id) })
	add("old revocations", revocations, func(tx *store.Tx, id string) { tx.Revocations().Delete(id) })
	add("old CAs", authorities, func(tx *store.Tx, id string) { tx.Authorities().Delete(id) })
	return steps, now.Add(garbagePeriod)
}

// oldMigrations lists the closed migrations beyond the newest, but for those that some agent may still ask about.
func oldMigrations(st *store.State, seen session.Snapshot, now time.Time) []string {
	closed := slices.Collect(st.Migrations().Where(func(m *cluster.Migration) bool { return m.Closed }))
	if len(closed) <= KeepMigrations {
		return nil
	}
	slices.SortFunc(closed, func(a, b cluster.Migration) int { return b.Changed.Compare(a.Changed) })
	var ids []string
	for _, m := range closed[KeepMigrations:] {
		if seen.Mentions(m.ID) || (!clean(m) && now.Sub(m.Changed) <= keepUnclean) {
			continue
		}
		ids = append(ids, m.ID)
	}
	return ids
}

// clean tells whether both sides were seen to have cleaned up.
func clean(m cluster.Migration) bool {
	if m.Phase == cluster.PhaseDone {
		return m.From.Step == cluster.SourceDestroyed
	}
	return (m.From.Step == cluster.SourceThawed || m.From.Step == cluster.SourceNone) &&
		(m.To.Step == cluster.TargetDiscarded || m.To.Step == cluster.TargetNone)
}

// oldGone lists the tombstones beyond the newest, but for those of which a copy is reported.
func oldGone(st *store.State, seen session.Snapshot) []string {
	if st.Gone().Len() <= keepGone {
		return nil
	}
	gone := slices.Collect(st.Gone().Values())
	slices.SortFunc(gone, func(a, b cluster.Gone) int { return cmp.Or(b.When.Compare(a.When), cmp.Compare(a.CTID, b.CTID)) })
	held := map[string]bool{}
	for _, r := range seen.Nodes {
		if r != nil {
			for _, c := range r.Copies {
				held[c.CTID] = true
			}
		}
	}
	var ids []string
	for _, g := range gone[keepGone:] {
		if !held[g.CTID] {
			ids = append(ids, g.CTID)
		}
	}
	return ids
}
