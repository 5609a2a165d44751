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
//
// What only asks runs on a mirror with a model and a lock of its own, and so holds up no decision.
type Allocator struct {
	*shared
	mirror     *Allocator // nil: this is one
	store      *store.Store
	reports    Reports
	overcommit float64

	mu        turn.Turn
	at        *store.State
	settings  cluster.PlacementSettings
	model     *scheduler.Model
	hosts     map[string]scheduler.Node // as the model has them
	figures   load.Snapshot
	measured  time.Time // see measureMemory
	taken     taken
	planned   planned
	open      map[string]cluster.Migration // by ID
	tentative map[string]bool              // IDs in the model that may differ from at
}

// Reports are the agents' latest.
type Reports interface {
	Of(node string) session.Snapshot
	Snapshot() (session.Snapshot, <-chan struct{})
}

// New returns the allocator of one term.
func New(s *store.Store, reports Reports, overcommit float64) *Allocator {
	both := &shared{used: map[string]use{}, checks: map[string]Check{}, witnesses: map[question]*witness{}, counted: map[string]map[question]amount{},
		plans: map[string][]scheduler.Step{}}
	a := newAllocator(both, s, reports, overcommit)
	a.mirror = newAllocator(both, s, reports, overcommit)
	return a
}

func newAllocator(both *shared, s *store.Store, reports Reports, overcommit float64) *Allocator {
	return &Allocator{shared: both, store: s, reports: reports, overcommit: overcommit, tentative: map[string]bool{}, planned: newPlanned(),
		hosts: map[string]scheduler.Node{}, open: map[string]cluster.Migration{},
		at: &store.State{}, model: scheduler.NewModel(scheduler.Snapshot{CPUOvercommit: overcommit}),
		taken: taken{ctids: numbers{map[int]int{}, cluster.MinCTID}, slots: numbers{map[int]int{}, 0}, names: map[string]string{}, forgotten: map[string]uint32{},
			addrs: map[netip.Addr]string{}, macs: map[string]string{}, by: map[string]claim{}, disk: map[string]uint64{}, records: map[string]int{},
			on: map[string]map[string]bool{}, starts: map[string]time.Time{}, poolNext: map[netip.Addr]netip.Addr{}, foreign: map[netip.Addr]time.Time{}}}
}

// Txn is a store transaction that may reserve capacity, names and addresses. Each decision in it sees the earlier ones.
type Txn struct {
	*store.Tx
	a *Allocator

	hostAddresses map[netip.Addr]string             // see hosts
	relax         func(cluster.Rules) cluster.Rules // see Relax
	reports       map[string]*session.Report        // see withoutRoomToUnpack
	hinted        bool                              // a refusal has looked for moves that make room; a batch does so once
	replans       int                               // see crowds
	rescue        *rescue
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

// Try runs fn like Reserve, but on the mirror, and stores nothing. So the size limits of a transaction do not apply.
func (a *Allocator) Try(ctx context.Context, fn func(*Txn) error) (st *store.State, err error) {
	_, err = a.mirror.Reserve(ctx, func(tx *Txn) error {
		st = tx.State()
		return cmp.Or(fn(tx), errTried)
	})
	if errors.Is(err, errTried) {
		return st, nil
	}
	return nil, err
}

var errTried = errors.New("nothing is stored")

// Preview is Try for a caller that takes a dry run for a success.
func (a *Allocator) Preview(ctx context.Context, fn func(*Txn) error) error {
	if _, err := a.Try(ctx, fn); !errors.Is(err, record.ErrDryRun) {
		return err
	}
	return nil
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
	for _, r := range tx.a.reservations(m, c) {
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

// Measured is c as the cost of a move sees it: with its last measured load, and else with all the memory that it may have.
func (tx *Txn) Measured(c cluster.Container) scheduler.Container {
	out := tx.a.container(c)
	if cp, _ := tx.a.reports.Of(c.Node).Nodes[c.Node].Find(c.CTID); cp.Usage.AnonBytes == 0 {
		out.Need.MemoryBytes, out.Load.Memory = c.Spec.Resources.MemoryBytes, float64(tx.a.figures.Containers[c.CTID].P95.MemoryBytes)
	}
	return out
}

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
	defer a.measureMemory()
	if st.Rev() < a.at.Rev() {
		st = a.at
	}
	if st.Rev() > a.at.Rev() {
		a.configure(record.Placement(st))
	}
	a.syncPlanned(st)
	if st.Rev() == a.at.Rev() {
		return
	}
	if _, gone := st.Networks().Since(a.at.Networks()); len(gone) > 0 {
		clear(a.taken.poolNext) // a gateway's address is free again
	}
	nodes, lost := st.Nodes().Since(a.at.Nodes())
	for _, name := range lost {
		a.model.RemoveNode(name)
		delete(a.hosts, name)
		a.keepAnswer(name, nil)
	}
	for _, n := range nodes {
		a.setHost(a.node(n))
	}
	gone, forgotten := st.Gone().Since(a.at.Gone())
	for _, ctid := range forgotten {
		a.taken.ctids.free(ctidNumber(ctid))
		delete(a.taken.forgotten, ctid)
	}
	put, removed := st.Containers().Since(a.at.Containers())
	for _, ctid := range removed {
		a.remove(ctid)
		a.forget(ctid)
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
		if delete(a.taken.forgotten, g.CTID); g.IDBase != 0 {
			a.taken.forgotten[g.CTID] = g.IDBase
		}
	}
	a.syncMigrations(st)
	a.at = st
}

// syncMigrations counts what open migrations reserve on the side that does not own the container.
func (a *Allocator) syncMigrations(st *store.State) {
	changed, gone := st.Migrations().Since(a.at.Migrations())
	for _, id := range gone { // a mirror may not have seen it close
		if m, ok := a.open[id]; ok {
			m.Closed = true
			changed = append(changed, m)
		}
	}
	for _, m := range changed {
		for _, r := range scheduler.ReservationsOf(m, cluster.Container{}) {
			a.model.RemoveContainer(r.ID)
		}
		delete(a.open, m.ID)
	}
	for _, m := range changed {
		c, _ := st.Containers().Get(m.CTID)
		if open := record.OpenMigration(st.Migrations(), c); open != nil {
			m = *open
		}
		if m.Closed {
			continue
		}
		a.open[m.ID] = m
		for _, r := range a.reservations(m, c) {
			a.model.SetContainer(r)
		}
	}
}

// reservations is [scheduler.ReservationsOf] with the guarantee of c and the memory that it uses.
func (a *Allocator) reservations(m cluster.Migration, c cluster.Container) []scheduler.Container {
	if m.Checking() { // the source is rid of it
		return nil
	}
	all := scheduler.ReservationsOf(m, c)
	if c.CTID == "" {
		return all
	}
	own := a.container(c)
	for i := range all {
		all[i].Need.MemoryBytes, all[i].Load.Memory = own.Need.MemoryBytes, own.Load.Memory
	}
	return all
}

// configure gives the model other settings.
func (a *Allocator) configure(set cluster.PlacementSettings) {
	was := a.settings
	if a.settings = set; set.RAMGuarantee == was.RAMGuarantee {
		return
	}
	for c := range a.at.Containers().Values() {
		a.model.SetContainer(a.container(c))
	}
	for _, m := range a.open {
		c, _ := a.at.Containers().Get(m.CTID)
		for _, r := range a.reservations(m, c) {
			a.model.SetContainer(r)
		}
	}
	a.planned.touched = true
}
