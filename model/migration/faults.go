package migration

// Transitions that [Replay] knows by their name.
const (
	restarts = "restarts its agent"
	boots    = "loses power and boots"
	offline  = "its lease is over at the masters"
	cut      = "is cut off from the masters"
	healed   = "is reachable again"
	leaseEnd = "loses its lease"
)

// faults are what can happen to the hosts, as long as the budget lasts; what heals is free.
func (x *protocol) faults(s state) {
	for i := range uint8(hosts) {
		h := &s.host[i]
		if h.cut {
			n := s
			n.host[i].cut = false
			x.emit(n, healed, i)
			if h.leased {
				n = s
				n.host[i].leased = false
				x.emit(n, leaseEnd, i)
			}
		}
		if t := &h.try; t.active() && !t.err && !t.knows.decided() && t.journal != shipped && (s.faults > 0 || x.single) {
			n := s
			if !x.single {
				n.faults--
			}
			n.host[i].try.err = true // freeze, dump, transfer, restore: whatever it is, it did not work
			x.emit(n, "can't go on", i)
		}
		if s.faults == 0 {
			continue
		}
		n := s
		n.faults--
		n.restartAgent(i, x.mutant)
		x.emit(n, restarts, i)

		n = s
		n.faults--
		n.powerOff(i, x.mutant)
		x.emit(n, boots, i)

		if !h.cut {
			n = s
			n.faults--
			n.host[i].cut = true
			x.emit(n, cut, i)
		}
	}
	if s.faults > 0 {
		n := s
		n.faults--
		n.old, n.terms = s.rec, 0
		n.heard = [hosts]heard{} // of a host that is cut off the new one knows nothing
		x.emit(n, "the leader is deposed", 0)
	}
}

// restartAgent takes away what lives in the agent, and reads the journal.
func (s *state) restartAgent(i uint8, m Mutant) {
	h := &s.host[i]
	if h.held && s.believed(i) {
		s.lost = true // what was to be released: the images are never restored again (R9)
	}
	h.held, h.twins, h.leased, h.view = false, false, false, view{}
	t := &h.try
	t.knows, t.closed, t.err, t.sent, t.asks, t.thaws = none, false, false, false, false, 0
	if t.journal == ended {
		return // the last step is in the journal
	}
	t.step = 0
	switch t.journal {
	case begun:
		if t.role == target {
			h.files, h.images = false, false
			s.newest &^= at(stagedFiles, i) | at(imagesMemory, i)
		}
	case freezing:
		t.err = true
	case shipped:
		t.step = srcShipped
	case staged:
		t.step = tgtPrepared
	}
	if m == AttemptNotJournalled {
		*t = attempt{}
	}
	if m == ThawAtRestart && h.kind == frozen {
		s.run(i, true)
	}
}

// powerOff takes away what lives in memory.
func (s *state) powerOff(i uint8, m Mutant) {
	h := &s.host[i]
	if s.believed(i) {
		s.lost = true
	}
	h.boot++
	if h.kind != nothing {
		h.kind, h.fenced = stopped, false
	}
	s.newest &^= at(liveMemory, i)
	if m != RestoreAfterRelease {
		h.images = false
		s.newest &^= at(imagesMemory, i)
	}
	s.restartAgent(i, m)
}

// believed tells whether the memory on host i is what counts: the container is its, or may become its by a commit that is decided by the
// last report of a host that is cut off.
func (s *state) believed(i uint8) bool { return s.rec.owner == i || s.host[i].cut }
