package migration

import "github.com/vzcluster/vzcluster/model/search"

// Limits bound the search.
type Limits struct {
	Migrations int // at most: the second one goes back
	Faults     int // at most, in all
	Thaws      int // at most, in each migration, between the dumps of a stand-by restore
}

// protocol is the one that is searched: as it is, or without one of its rules.
type protocol struct {
	limits  Limits
	mutant  Mutant
	single  bool                // the masters store each change of phase by itself: a finer order, for Replay
	decided map[decision]record // what the product decided, since it is asked the same again and again
	out     func(state, string, uint8)
}

// Explore looks at every state that can be reached within the limits. The first broken promise ends the search.
func Explore(l Limits, m Mutant) search.Result {
	return search.Run(func() search.Protocol[state] { return newProtocol(l, m) }, begin(l.Faults))
}

func newProtocol(l Limits, m Mutant) *protocol {
	return &protocol{limits: l, mutant: m, decided: map[decision]record{}}
}

// begin is the first state: the container runs on host 0.
func begin(faults int) state {
	first := state{terms: 3, faults: uint8(faults), newest: at(liveFiles, 0) | at(liveMemory, 0)}
	first.rec = record{owner: 0, epoch: 1, runGen: 1}
	first.host[0] = host{kind: running, epoch: 1, runGen: 1}
	first.normal()
	return first
}

// Next implements [search.Protocol].
func (x *protocol) Next(s state, emit func(state, string, uint8)) {
	x.out = emit
	x.leader(s)
	for i := range uint8(hosts) {
		x.agent(s, i)
	}
	x.faults(s)
}

func (x *protocol) emit(s state, what string, host uint8) {
	s.normal()
	x.out(s, what, host)
}

// Check implements [search.Protocol].
func (x *protocol) Check(s *state) string { return s.check().String() }

// Settled implements [search.Protocol].
func (x *protocol) Settled(s *state) bool { return s.settled() }
