package sim

import (
	"sync"
)

// truth knows of every container where it runs, from the kernels themselves and not from what anybody reports.
type truth struct {
	w *World

	mu   sync.Mutex
	runs map[string]map[string]bool // by CTID: hosts
	seen map[string]uint64          // by CTID: the highest number that the workload has shown

	histories map[string]*history // by CTID
}

func newTruth(w *World) *truth {
	return &truth{w: w, runs: map[string]map[string]bool{}, seen: map[string]uint64{}, histories: map[string]*history{}}
}

// starts is called at the instant in which tasks begin to run.
func (t *truth) starts(m *machine, ctid string, k *tasks) {
	t.mu.Lock()
	defer t.mu.Unlock()
	on := t.runs[ctid]
	if on == nil {
		on = map[string]bool{}
		t.runs[ctid] = on
	}
	for other := range on {
		t.w.broken("two copies of %s run: on %s, and now on %s", t.w.nameOf(ctid), other, m.name)
	}
	on[m.name] = true
	if l := t.w.lineage; l != nil {
		l.starts(m, ctid, k)
	} else if n := k.count; n < t.seen[ctid] {
		t.w.broken("%s has gone back in time on %s: it has shown %d, and goes on from %d", t.w.nameOf(ctid), m.name, t.seen[ctid], n)
	}
	t.w.events.add("%s: %s runs", m.name, t.w.nameOf(ctid))
}

// stops is called at the instant in which they stand still.
func (t *truth) stops(m *machine, ctid string, k *tasks) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.runs[ctid], m.name)
	if l := t.w.lineage; l != nil {
		l.stops(ctid, k.now())
	}
	t.seen[ctid] = max(t.seen[ctid], k.now())
	t.w.events.add("%s: %s stands still", m.name, t.w.nameOf(ctid))
}

// where lists the hosts on which a container runs.
func (t *truth) where(ctid string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return sortedKeys(t.runs[ctid])
}
