package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// lineage judges a world with tasks, where a container may go on from any copy. Each time that it does, the workload's numbers begin a new
// branch, which their high bits name. So one can tell of any two copies whether the one has all writes of the other.
type lineage struct {
	w *World

	mu        sync.Mutex
	parents   []uint64              // by branch, from 1: the number from which it has gone on
	last      map[string]uint64     // by CTID: where it has stood still last
	byHand    map[string]bool       // by CTID: an operator has let it go back
	perished  map[version]time.Time // with a host or a disk
	snapshots map[version]string    // by ID: the names of those that the masters have listed
	marks     map[string]bool
}

// version is the workload's number in one whole copy.
type version struct {
	ctid  string
	count uint64
}

const (
	branchShift = 32
	// unnoticed is for how long the masters may count on a copy that has perished: its node's lease, and an order on its way.
	unnoticed = 20 * time.Second
)

func newLineage(w *World) *lineage {
	return &lineage{w: w, last: map[string]uint64{}, byHand: map[string]bool{}, perished: map[version]time.Time{}, snapshots: map[version]string{}, marks: map[string]bool{}}
}

// mark notes a fact, and tells whether it was known.
func (l *lineage) mark(fact ...any) (known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known, l.marks[fmt.Sprintln(fact...)] = l.marked(fact...), true
	return known
}

// marked is called with mu held, as is covers.
func (l *lineage) marked(fact ...any) bool { return l.marks[fmt.Sprintln(fact...)] }

func (l *lineage) covers(newer, older uint64) bool {
	for newer>>branchShift > older>>branchShift {
		newer = l.parents[newer>>branchShift-1]
	}
	if branch := older >> branchShift; newer>>branchShift < branch && uint32(older) == uint32(l.parents[branch-1]) { // it has written nothing yet
		return l.covers(newer, l.parents[branch-1])
	}
	return newer >= older
}

func (l *lineage) stops(ctid string, count uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last[ctid] = count
}

// mayGoBack lets a container go on from older files once, or takes that back. It returns what held before.
func (l *lineage) mayGoBack(ctid string, may bool) (before bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, l.byHand[ctid] = l.byHand[ctid], may
	return before
}

// starts judges the files from which tasks begin. Called with the machine's mu held.
func (l *lineage) starts(m *machine, ctid string, k *tasks) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.last[ctid]
	if k.count == last {
		return
	}
	lost := time.Duration(uint32(last)-uint32(k.count)) * beat
	automatic := l.marked("promoted", ctid, k.count) && l.covers(last, k.count) && lost <= maxDataLoss
	if !automatic && !l.byHand[ctid] && !l.covers(k.count, last) {
		l.w.broken("%s has gone back in time on %s: it has shown %#x, and goes on from %#x", l.w.nameOf(ctid), m.name, last, k.count)
	}
	l.parents, l.byHand[ctid] = append(l.parents, k.count), false
	k.count = uint64(len(l.parents))<<branchShift | uint64(uint32(k.count))
}

func (l *lineage) perish(all []version) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, v := range all {
		l.perished[v] = time.Now()
	}
}

// deletes requires another copy with all writes of the one that goes; for one that an operator has dropped, any other.
func (l *lineage) deletes(m *machine, ctid string, count uint64) {
	l.w.later(time.Nanosecond, func() { // without m's lock
		left := l.w.versions()
		l.mu.Lock()
		defer l.mu.Unlock()
		for v, at := range l.perished {
			if time.Since(at) < unnoticed {
				left = append(left, v)
			}
		}
		if !l.marked("destroyed", ctid) && !slices.ContainsFunc(left, func(v version) bool {
			return v.ctid == ctid && (l.covers(v.count, count) || l.marked("dropped", ctid, count))
		}) {
			l.w.broken("%s has deleted the last copy of %s that has %#x", m.name, l.w.nameOf(ctid), count)
		}
	})
}

func (l *lineage) lists(c cluster.Container) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range c.Snapshots {
		l.snapshots[version{c.CTID + c.Node, s.ID}] = s.Name
	}
}

func (l *lineage) deletesSnapshot(m *machine, ctid string, id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if name, listed := l.snapshots[version{ctid + m.name, id}]; listed && !l.marked("deleted", ctid, name) {
		l.w.broken("%s has deleted the snapshot %s of %s without an order", m.name, name, l.w.nameOf(ctid))
	}
}

// versions lists the whole copies in the vault, and on hosts and disks that are not lost.
func (w *World) versions() (all []version) {
	for _, b := range w.vault.list() {
		all = append(all, version{b.CTID, b.count})
	}
	for _, m := range w.allMachines() {
		if !m.lost.Load() {
			all = append(all, m.versions()...)
		}
	}
	return all
}

func (m *machine) versions() (all []version) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.away != nil {
		return m.away.has
	}
	for ctid := range m.disk {
		all = append(all, version{ctid, m.version(ctid)})
	}
	for ctid, s := range m.standby {
		all = append(all, version{ctid, s.count})
	}
	for name, count := range m.kept {
		all = append(all, version{name.CTID, count})
	}
	return all
}
