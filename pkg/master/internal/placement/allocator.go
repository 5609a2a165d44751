// Package placement decides where containers may run, and owns capacity, CTIDs, names and addresses.
//
// [Txn.Choose] is the one eligibility check and [Allocator.Reserve] the one reservation path. Planners use [Txn.Relocate] or an
// [Allocator.Snapshot], with the same scheduler filters; each of their moves passes Choose again when it is queued.
package placement

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/turn"
)

// Allocator holds the scheduler's model and the CTIDs, names and addresses in use. It follows the records incrementally, so a
// placement costs the same in a large cluster as in a small one.
//
// Its lock is held from a decision until that is stored. All writers are in the leader's process, so nobody can reserve the same
// capacity meanwhile, and a transaction need not compare every container that its decision depends on.
type Allocator struct {
	// Takeover is the cluster's [cluster.Takeover]. Set it before the first use.
	Takeover time.Duration

	store      *store.Store
	reports    Reports
	overcommit float64
	fullDisks  atomic.Uint64

	mu        turn.Turn
	at        *store.State
	model     *scheduler.Model
	figures   load.Snapshot
	taken     taken
	planned   planned
	tentative map[string]bool // IDs in the model that may differ from at
}

// Reports are the agents' latest.
type Reports interface {
	Of(node string) session.Snapshot
	Snapshot() (session.Snapshot, <-chan struct{})
}

// New returns the allocator of one term.
func New(s *store.Store, reports Reports, overcommit float64) *Allocator {
	return &Allocator{store: s, reports: reports, overcommit: overcommit, tentative: map[string]bool{}, planned: newPlanned(),
		at: &store.State{}, model: scheduler.NewModel(scheduler.Snapshot{CPUOvercommit: overcommit}),
		taken: taken{ctids: numbers{map[int]int{}, cluster.MinCTID}, slots: numbers{map[int]int{}, 0}, names: map[string]string{},
			addrs: map[netip.Addr]string{}, macs: map[string]string{}, by: map[string]claim{}, disk: map[string]uint64{}, records: map[string]int{},
			poolNext: map[netip.Addr]netip.Addr{}, foreign: map[netip.Addr]time.Time{}}}
}

// Txn is a store transaction that may reserve capacity, names and addresses. Each decision in it sees the earlier ones.
type Txn struct {
	*store.Tx
	a *Allocator

	hostAddresses map[netip.Addr]string             // see hosts
	relax         func(cluster.Rules) cluster.Rules // see Relax
	reports       map[string]*session.Report        // see withoutRoomToUnpack
	hinted        bool                              // a refusal has looked for moves that make room; a batch does so once
}

// Reserve is the one reservation path: [store.Store.Update] under the allocator's lock. fn may run more than once.
func (a *Allocator) Reserve(ctx context.Context, fn func(*Txn) error) (*store.State, error) {
	if err := a.mu.LockContext(ctx); err != nil {
		return nil, err
	}
	defer a.mu.Unlock()
	return a.store.Update(ctx, func(tx *store.Tx) error {
		a.sync(tx.State())
		return fn(&Txn{Tx: tx, a: a})
	})
}

// Preview runs fn like Reserve and stores nothing, so the size limits of a transaction do not apply.
func (a *Allocator) Preview(ctx context.Context, fn func(*Txn) error) error {
	_, err := a.Reserve(ctx, func(tx *Txn) error { return cmp.Or(fn(tx), record.ErrDryRun) })
	if errors.Is(err, record.ErrDryRun) {
		return nil
	}
	return err
}

// PutContainer writes c and counts it on its node.
func (tx *Txn) PutContainer(c cluster.Container) {
	tx.Hold(c)
	tx.Containers().Put(c)
}

// PutMigration writes a new migration of c and reserves capacity on its target.
func (tx *Txn) PutMigration(m cluster.Migration, c cluster.Container) {
	tx.PutContainer(c)
	tx.Migrations().Put(m)
	for _, r := range scheduler.ReservationsOf(m, c) {
		tx.a.model.SetContainer(r)
		tx.a.tentative[r.ID] = true
	}
}

// Hold counts c on c.Node for the rest of the transaction without writing it.
func (tx *Txn) Hold(c cluster.Container) {
	tx.a.enter(c)
	tx.a.tentative[c.CTID] = true
}

// Release undoes Hold.
func (tx *Txn) Release(ctid string) { tx.a.revert(ctid) }

// Measured is c as the scheduler sees it, with its last measured load.
func (tx *Txn) Measured(c cluster.Container) scheduler.Container { return tx.a.container(c) }

// revert resets one entry of the model to what is stored.
func (a *Allocator) revert(id string) {
	if !cluster.AllDigits(id) { // a migration's reservation
		a.model.RemoveContainer(id)
		return
	}
	if c, ok := a.at.Containers().Get(id); ok {
		a.enter(c)
		return
	}
	a.remove(id)
	if _, gone := a.at.Gone().Get(id); gone {
		a.taken.ctids.take(ctidNumber(id))
	}
}

// sync drops the tentative entries and applies what has changed up to st.
func (a *Allocator) sync(st *store.State) {
	for _, id := range slices.Sorted(maps.Keys(a.tentative)) {
		a.revert(id)
	}
	clear(a.tentative)
	a.syncPlanned(st)
	if st.Rev() <= a.at.Rev() {
		return
	}
	if _, gone := st.Networks().Since(a.at.Networks()); len(gone) > 0 {
		clear(a.taken.poolNext) // a gateway's address is free again
	}
	nodes, lost := st.Nodes().Since(a.at.Nodes())
	for _, name := range lost {
		a.model.RemoveNode(name)
	}
	for _, n := range nodes {
		a.model.SetNode(a.node(n))
	}
	gone, forgotten := st.Gone().Since(a.at.Gone())
	for _, ctid := range forgotten {
		a.taken.ctids.free(ctidNumber(ctid))
	}
	put, removed := st.Containers().Since(a.at.Containers())
	for _, ctid := range removed {
		a.remove(ctid)
	}
	for _, n := range nodes { // a container's storage is identified by its node
		if was, ok := a.at.Nodes().Get(n.Name); ok && !slices.Equal(was.Info.Storage, n.Info.Storage) {
			put = slices.AppendSeq(put, st.ContainersOn(n.Name))
		}
	}
	for _, c := range put {
		a.enter(c)
	}
	for _, g := range gone {
		a.taken.ctids.take(ctidNumber(g.CTID)) // after its container was removed
	}
	a.syncMigrations(st)
	a.at = st
}

// syncMigrations counts what open migrations reserve on the side that does not own the container.
func (a *Allocator) syncMigrations(st *store.State) {
	changed, _ := st.Migrations().Since(a.at.Migrations())
	for _, m := range changed {
		for _, r := range scheduler.ReservationsOf(m, cluster.Container{}) {
			a.model.RemoveContainer(r.ID)
		}
	}
	for _, m := range changed {
		c, _ := st.Containers().Get(m.CTID)
		if open := record.OpenMigration(st.Migrations(), c); open != nil {
			m = *open
		}
		if m.Closed {
			continue
		}
		for _, r := range scheduler.ReservationsOf(m, c) {
			a.model.SetContainer(r)
		}
	}
}
