package recovery

import (
	"time"

	"github.com/vzcluster/vzcluster/model/search"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// jump is what a restore adds to the epoch.
const jump = 64

type model struct {
	mutant  Mutant
	records *records
}

type emitter func(to state, what string, host uint8)

// Bounds say what may happen beside the death of one host. Commands that bring the container back are not counted.
type Bounds struct {
	Faults, Orders uint8
	Replica, HA    bool // what the container begins with
}

// Explore searches all states within the bounds.
func Explore(b Bounds, mutant Mutant) search.Result {
	m := model{mutant, &records{ids: map[string]uint32{}}}
	c := cluster.Container{CTID: "101", Node: names[0], Epoch: 1, SpecGen: 1, Want: cluster.WantRunning, State: cluster.ContainerStopped,
		Spec: cluster.Spec{Template: "t", HA: b.HA, Resources: cluster.Resources{CPUMilli: 1000, MemoryBytes: 1 << 30, DiskBytes: 1 << 30}}}
	if b.Replica {
		c.Spec.Replica, c.Spec.MaxDataLoss = cluster.ReplicaAuto, time.Hour
		c.ReplicateTo(names[1])
	}
	first := state{record: m.records.put(c), faults: b.Faults, orders: b.Orders, mayDie: true}
	first.hosts[0] = host{disk: disk{live: files{epoch: 1}}, heard: orderFor(&c, 0)}
	return search.Run(func() search.Protocol[state] { return m }, first)
}

// Check implements [search.Protocol].
func (model) Check(s *state) string { return promises[s.broken] }

// Settled implements [search.Protocol].
func (m model) Settled(s *state) bool {
	c := m.records.get(s.record)
	return !s.exists(false) || s.hosts[index(c.Node)].runs && c.Migration == "" && s.gate(c, 0).Whole()
}

// Next implements [search.Protocol].
func (m model) Next(s state, emit func(state, string, uint8)) {
	c := m.records.get(s.record)
	for i := range uint8(hosts) {
		if !s.hosts[i].gone {
			world(s, i, emit)
			faults(s, i, emit)
			m.agent(s, c, i, emit)
		}
	}
	m.masters(s, c, emit)
	m.operator(s, c, emit)
	if t := s; s.faults > 0 && c.Epoch < jump && c.Migration == "" {
		old := *m.records.get(0)
		old.Epoch, old.Adopt, t.faults = old.Epoch+jump, true, s.faults-1
		m.store(t, old, "the masters are restored", emit)
	}
	if s.faults+s.orders > 0 || s.mayDie { // so no way out counts that needs another fault
		s.faults, s.orders, s.mayDie = 0, 0, false
		emit(s, "nothing more goes wrong", 0)
	}
}

func (m model) store(s state, c cluster.Container, what string, emit emitter) {
	s.record = m.records.put(c)
	emit(s, what, index(c.Node))
}

func world(s state, i uint8, emit emitter) {
	h := s.hosts[i]
	if t := s; h.runs && !s.wrote {
		t.hosts[i].live.written, t.wrote = true, true
		emit(t, "writes", i)
	}
	if t := s; h.cut && h.runs && h.heard.guard {
		t.hosts[i].runs = false
		emit(t, "its guard kills the container", i)
	}
	if t := s; h.cut {
		if t.hosts[i].cut = false; h.heard.guard && !h.runs { // its lease counts only with the next directive
			t.hosts[i].heard.run = false
		}
		emit(t, "returns", i)
	}
	if t := s; h.late {
		t.hosts[i].late = false
		emit(t, "gets its disk", i)
	}
}

func faults(s state, i uint8, emit emitter) {
	h := s.hosts[i]
	lose := func(t state, left host, what string) {
		if t.hosts[i] = left; t.target == i {
			t.staged = files{}
		}
		emit(t, what, i)
	}
	if t := s; s.mayDie {
		t.mayDie = false
		lose(t, host{gone: true, cut: true}, "dies for good")
	}
	if s.faults == 0 || h.cut {
		return
	}
	s.faults--
	if t := s; h.standby.epoch != 0 && !h.noTime {
		t.hosts[i].noTime = true
		emit(t, "its clock is wrong", i)
	}
	if t := s; h.mounted() != (disk{}) || s.staged.epoch != 0 && s.target == i {
		lose(s, host{}, "loses its disk")
		t.hosts[i].late, t.hosts[i].runs, t.hosts[i].heard = true, false, order{}
		emit(t, "boots without its disk", i)
	}
	s.hosts[i].cut = true
	emit(s, "is cut off", i)
}
