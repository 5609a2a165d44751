package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// history is what a container has lost by failovers to replicas, and what its operator has allowed.
type history struct {
	forks   []fork
	lost    []fork // what it had shown before those
	byHand  bool   // it may lose any amount
	givenUp bool   // its kept copies may go
}

// fork is the workload's number in a copy of some epoch.
type fork struct {
	epoch cluster.Epoch
	count uint64
}

// historyOf is called with mu held.
func (t *truth) historyOf(ctid string) *history {
	if t.histories[ctid] == nil {
		t.histories[ctid] = &history{}
	}
	return t.histories[ctid]
}

func (t *truth) note(name string, change func(*history)) {
	c, _ := t.w.records.View().FindContainer(name)
	t.mu.Lock()
	defer t.mu.Unlock()
	change(t.historyOf(c.CTID))
}

// promotes is called when a container goes on from a replica: the only way in which its number may go back.
func (t *truth) promotes(m *machine, c cluster.Container, s standby) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h, name := t.historyOf(c.CTID), t.w.nameOf(c.CTID)
	t.w.events.add("%s: %s is made from its replica", m.name, name)
	if l := t.w.lineage; l != nil {
		l.mark("promoted", c.CTID, s.count)
		return
	}
	lost := time.Duration(max(t.seen[c.CTID], s.count)-s.count) * beat
	if lost > c.Spec.MaxDataLoss && !h.byHand {
		t.w.broken("%s has lost %v on %s, and may lose %v", name, lost, m.name, c.Spec.MaxDataLoss)
	}
	if n := len(h.forks); n > 0 && s.epoch < h.forks[n-1].epoch {
		t.w.broken("%s goes on from a replica of another history on %s", name, m.name)
	}
	if lost > 0 {
		h.lost = append(h.lost, fork{c.Epoch, t.seen[c.CTID]})
	}
	t.seen[c.CTID], h.forks = s.count, append(h.forks, fork{c.Epoch, s.count})
}

// deletes is called when files of a container are removed or overwritten.
func (t *truth) deletes(m *machine, ctid string, epoch cluster.Epoch, count uint64) {
	if l := t.w.lineage; l != nil {
		l.deletes(m, ctid, count)
		return
	}
	c, known := t.w.records.View().Containers().Get(ctid)
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.historyOf(ctid)
	if !known || c.State == cluster.ContainerDestroying || h.givenUp {
		return
	}
	if i := slices.IndexFunc(h.forks, func(f fork) bool { return epoch < f.epoch && count > f.count }); i >= 0 {
		t.w.broken("%s has deleted a copy of %s with %d, which is newer than the survivor with %d", m.name, t.w.nameOf(ctid), count, h.forks[i].count)
	}
}

// preserved checks that the last number which a container showed before each failover is still in some kept copy.
func (w *World) preserved(c cluster.Container) error {
	var h history
	w.truth.note(c.CTID, func(now *history) { h = *now })
	for _, want := range h.lost {
		if !h.givenUp && !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.keeps(c, want) }) {
			return fmt.Errorf("no kept copy has the %d that %s showed before epoch %d", want.count, w.nameOf(c.CTID), want.epoch)
		}
	}
	return nil
}

func (m *machine) keeps(c cluster.Container, want fork) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, count := range m.kept {
		if name.CTID == c.CTID && name.Epoch < want.epoch && count >= want.count && c.KeptAs(m.name, name.Epoch) >= 0 {
			return true
		}
	}
	return false
}
