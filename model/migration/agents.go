package migration

// agent is everything that host i can do.
func (x *protocol) agent(s state, i uint8) {
	x.talk(s, i)
	h := &s.host[i]
	switch {
	case h.try.active() && h.try.role == source:
		x.source(s, i)
	case h.try.active():
		x.target(s, i)
	default:
		x.orders(s, i)
	}
	if h.try.id != 0 && !h.try.active() && h.try.closed { // as forgetClosed in pkg/node
		n := s
		n.host[i].try = attempt{}
		x.emit(n, "forgets a closed attempt", i)
	}
}

// talk is a directive of the present leader, or of one that does not know yet that it is deposed. Reports need no transition of their own:
// see [state.normal].
func (x *protocol) talk(s state, i uint8) {
	h := &s.host[i]
	if h.cut {
		return
	}
	n := s
	n.terms |= 1 << i
	x.direct(&n, &n.rec, i)
	n.host[i].leased = true
	if n != s {
		x.emit(n, "takes a directive in", i)
	}
	if s.terms&(1<<i) == 0 {
		n = s
		x.direct(&n, &n.old, i)
		if n != s {
			x.emit(n, "takes a deposed leader's directive in", i)
		}
	}
}

// direct hands the agent what the records r say.
func (x *protocol) direct(s *state, r *record, i uint8) {
	h := &s.host[i]
	v := view{owns: r.owner == i}
	if v.owns {
		v.epoch, v.runGen = r.epoch, r.runGen
	}
	// As startMigrations in pkg/node: what is decided, or not as it was planned, is not begun.
	if r.migration != 0 && !r.closed && !r.phase.decided() && r.epoch == r.planned && r.owner == r.source {
		v.begin, v.planned, v.source, v.phase = r.migration, r.planned, r.source, r.phase
	}
	v.discard = x.dead(s, r, i)
	h.view = v
	if h.try.id == 0 {
		return
	}
	p, closed := r.phase, r.closed
	if h.try.id != r.migration {
		if h.try.id > r.migration {
			return // a deposed leader has not heard of it
		}
		p, closed = failed, true
		if r.moved&(1<<h.try.id) != 0 {
			p = done
		}
	}
	if h.try.knows.decided() && !p.decided() {
		return // Assign in pkg/migrate: a verdict is for ever
	}
	h.try.knows, h.try.closed = p, closed
}

// dead mirrors discards in pkg/master: the epoch of the host's copy if the records prove that it is of no use.
func (x *protocol) dead(s *state, r *record, i uint8) uint8 {
	h, own := &s.heard[i], &s.heard[r.owner]
	if !h.valid || h.kind == nothing || (r.migration != 0 && !r.closed) || h.id != 0 {
		return 0
	}
	if h.epoch >= r.epoch || r.owner == i {
		return 0
	}
	if own.valid && own.epoch >= r.epoch && (own.kind == running || own.kind == stopped) {
		return h.epoch
	}
	return 0
}

// orders are those of an owner for a container that no attempt has in hands, and the beginning of an attempt.
func (x *protocol) orders(s state, i uint8) {
	h := &s.host[i]
	v := &h.view
	if v.discard != 0 && h.kind != nothing && v.discard == h.epoch { // R6
		n := s
		n.remove(i)
		x.emit(n, "discards a dead copy", i)
	}
	if v.owns && h.kind != nothing && h.kind != frozen && h.epoch <= v.epoch {
		switch {
		case h.epoch < v.epoch:
			n := s
			n.host[i].epoch = v.epoch
			x.emit(n, "takes its new epoch over", i)
		case h.runGen < v.runGen:
			n := s
			n.host[i].runGen = v.runGen
			if h.kind == stopped {
				n.run(i, false)
			}
			x.emit(n, "starts", i)
		}
	}
	if v.begin != 0 && v.begin > h.try.id {
		n := s
		t := attempt{id: v.begin, role: target, journal: begun, epoch: v.planned, knows: v.phase}
		if v.source == i {
			t.role = source
		}
		n.host[i].try = t
		x.emit(n, "begins its part", i)
	}
}

// source is the part of migrate.Source.
func (x *protocol) source(s state, i uint8) {
	h := &s.host[i]
	t := &h.try
	step := func(what string, f func(n *state, h *host)) {
		n := s
		f(&n, &n.host[i])
		x.emit(n, what, i)
	}
	thaw := func() {
		step("thaws", func(n *state, h *host) {
			if h.kind == frozen {
				n.run(i, true)
			}
			h.fenced = false
			h.try.journal, h.try.step, h.try.err, h.try.asks, h.try.thaws = ended, srcThawed, false, false, 0
		})
	}
	if h.kind == frozen && !t.knows.decided() && (x.mutant == ThawOnTimeout || x.mutant == ThawOnStaleRecord && t.knows == switching && !h.cut) {
		thaw()
	}
	switch {
	case t.knows == aborting, t.knows == failed:
		thaw()
	case t.knows == done, t.journal == shipped && x.mutant == DestroyWhenShipped:
		step("destroys", func(n *state, h *host) {
			if h.kind != nothing && h.epoch <= t.epoch { // R6
				n.remove(i)
			}
			h.try.journal, h.try.step, h.try.err, h.try.thaws = ended, srcDestroyed, false, 0
		})
	case t.knows.decided(), t.err:
	case t.step == 0 && t.journal == begun && t.knows >= prepare:
		if h.kind != running {
			step("can't be dumped", func(_ *state, h *host) { h.try.err = true })
			return
		}
		step("is prepared", func(_ *state, h *host) { h.try.step = srcPrepared })
	case t.step == srcPrepared && t.knows >= copying:
		step("has copied", func(_ *state, h *host) { h.try.step = srcCopied })
	case t.step == srcCopied && t.journal == begun && t.knows == switching && h.leased:
		step("journals the freeze", func(_ *state, h *host) { h.try.journal = freezing })
	case t.journal == freezing && h.kind == running && t.step == srcCopied:
		step("freezes", func(_ *state, h *host) { h.kind, h.fenced = frozen, x.mutant != FreezeWithoutFence })
	case t.journal == freezing && h.kind == frozen && t.step == srcCopied:
		x.dumped(s, i, step)
	case t.journal == shipped && h.kind == frozen && t.thaws > 0 && x.mutant == ThawAfterVote:
		step("thaws for new twins", func(n *state, _ *host) { n.run(i, true) })
	}
}

// dumped is what a frozen source does until its vote.
func (x *protocol) dumped(s state, i uint8, step func(string, func(*state, *host))) {
	t := &s.host[i].try
	ship := func(what string, w word) {
		step(what, func(n *state, h *host) {
			h.try.sent, h.try.asks = true, w == updateDump
			n.sent, n.word = t.id, w
			n.newest |= wire
		})
	}
	resume := func(n *state, h *host) { // R3: it will not vote for that dump
		n.run(i, true)
		h.try.sent, h.try.asks = false, false
		h.try.thaws++
	}
	switch more := int(t.thaws) < x.limits.Thaws; {
	case !t.sent:
		ship("ships", finalDump)
		if more && t.thaws == 0 {
			step("thaws, and ships an early dump", func(n *state, h *host) { resume(n, h); n.sent, n.word = t.id, earlyDump })
		} else if more {
			ship("ships an update of the twins", updateDump)
		}
	case t.asks && s.word == misfit:
		step("thaws for new twins", resume)
	case !t.asks || s.word == fit:
		step("votes", func(n *state, h *host) {
			h.try.journal, h.try.step, h.try.asks, n.word = shipped, srcShipped, false, finalDump
		})
	}
}

// target is the part of migrate.Target.
func (x *protocol) target(s state, i uint8) {
	h := &s.host[i]
	t := &h.try
	step := func(what string, f func(n *state, h *host)) {
		n := s
		f(&n, &n.host[i])
		x.emit(n, what, i)
	}
	commits := t.knows.commits() || x.mutant == ReleaseWhenHeld && h.held
	switch {
	case commits && t.journal != releasing:
		if !h.held && h.images && t.journal == staged {
			step("restores again what was committed", func(_ *state, h *host) { h.held = true })
		}
		if h.leased {
			step("journals the release", func(_ *state, h *host) { h.try.journal = releasing })
		}
	case commits && h.kind != running:
		if !h.leased {
			return
		}
		step("releases", func(n *state, h *host) {
			if x.mutant == RestoreAfterRelease && h.images {
				h.held = true
			}
			n.release(i)
		})
	case commits:
		step("reports it running", func(n *state, h *host) {
			h.try.journal, h.try.step, h.try.err = ended, tgtRunning, false
			h.images = false
			n.newest &^= at(imagesMemory, i)
		})
	case t.knows == aborting, t.knows == failed:
		step("discards", func(n *state, h *host) {
			h.try.journal, h.try.step, h.try.err = ended, tgtDiscarded, false
			h.files, h.images, h.held, h.twins = false, false, false, false
			n.newest &^= at(stagedFiles, i) | at(imagesMemory, i)
		})
	case t.knows.decided(), t.err:
	case t.step == 0 && t.journal == begun && t.knows >= prepare:
		step("reserves", func(_ *state, h *host) {
			if h.kind != nothing || t.knows == switching { // R8; or the agent was restarted before everything had arrived
				h.try.err = true
				return
			}
			h.try.step = tgtPrepared
		})
	case t.journal == begun && t.step == tgtPrepared && !h.files && s.sent != 0 && (s.sent == t.id || x.mutant == AcceptAnyStream):
		if s.word != finalDump {
			step("holds twins of that dump, and no others", func(n *state, h *host) {
				if h.twins, n.sent = true, 0; n.word == updateDump {
					n.word = misfit
				}
				n.newest &^= wire
			})
		}
		if s.word == earlyDump || s.word == updateDump && !h.twins {
			return
		}
		step("takes everything in", func(n *state, h *host) {
			if h.files, h.images = true, true; n.word == updateDump {
				n.word = fit
			} else {
				h.twins = false
			}
			if n.newest&wire != 0 {
				n.newest |= at(stagedFiles, i) | at(imagesMemory, i)
			}
			n.newest &^= wire
			n.sent = 0
		})
	case t.journal == begun && h.files && t.knows == switching, t.journal == staged && h.images && !h.held && t.knows == switching:
		step("restores, holds and votes", func(_ *state, h *host) {
			h.held, h.twins, h.try.journal, h.try.step = true, false, staged, tgtHeld
		})
	case t.journal == staged && !h.images:
		step("has lost its images", func(_ *state, h *host) { h.try.err = true })
	}
}

// run lets the copy on host i run on what is in its memory, or anew from its files.
func (s *state) run(i uint8, memory bool) {
	h := &s.host[i]
	switch {
	case s.newest&at(liveFiles, i) == 0:
		s.broken = oldFiles
	case memory && s.newest&at(liveMemory, i) == 0:
		s.broken = oldMemory
	case !memory && !s.lost:
		s.broken = memoryThrownAway
	}
	h.kind, h.fenced = running, false
	s.newest, s.lost = at(liveFiles, i)|at(liveMemory, i), false
}

// release makes the staged copy on host i the live one and lets it run: from what is held, or anew from its files.
func (s *state) release(i uint8) {
	h := &s.host[i]
	if h.files {
		if s.newest&at(stagedFiles, i) != 0 {
			s.newest |= at(liveFiles, i)
		}
		s.newest &^= at(stagedFiles, i)
		h.files = false
	}
	if h.held && s.newest&at(imagesMemory, i) != 0 {
		s.newest |= at(liveMemory, i)
	}
	h.epoch, h.runGen = h.try.epoch+1, 0
	if h.view.owns {
		h.epoch, h.runGen = max(h.epoch, h.view.epoch), h.view.runGen
	}
	held := h.held
	h.held = false
	s.run(i, held)
}

// remove takes the copy on host i away.
func (s *state) remove(i uint8) {
	h := &s.host[i]
	h.kind, h.epoch, h.runGen, h.fenced = nothing, 0, 0, false
	s.newest &^= at(liveFiles, i) | at(liveMemory, i)
}
