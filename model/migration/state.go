package migration

import (
	"fmt"
	"strings"
)

// The two hosts are 0 and 1.
const hosts = 2

func other(i uint8) uint8 { return 1 - i }

// phase is a migration's, in the order of [phases].
type phase uint8

// The phases; none: no migration yet.
const (
	none phase = iota
	pending
	prepare
	copying
	switching
	committed
	done
	aborting
	failed
)

func (p phase) decided() bool { return p >= committed }
func (p phase) commits() bool { return p == committed || p == done }

// record is what the masters have agreed on: the container and its latest migration.
type record struct {
	owner  uint8
	epoch  uint8
	runGen uint8
	boot   uint8 // of the owner, in which the container was ordered to run

	migration uint8 // number of the latest; 0: none yet
	source    uint8
	planned   uint8 // the container's epoch when it was planned
	boots     [hosts]uint8
	phase     phase
	closed    bool
	from, to  uint8 // steps, as indexes of sourceSteps and targetSteps
	fromError bool
	toError   bool
	moved     uint8 // bit m: migration m, closed by now, was committed

	offline  [hosts]bool
	nodeBoot [hosts]uint8
}

// copyKind is what a host holds of the container.
type copyKind uint8

// The kinds of copy.
const (
	nothing copyKind = iota
	stopped
	running
	frozen
)

// role of a host in an attempt.
type role uint8

// The roles.
const (
	noRole role = iota
	source
	target
)

// journalled is the last durable step of an attempt.
type journalled uint8

// The steps in the journals of both sides.
const (
	noJournal journalled = iota
	begun
	freezing // source, from here on only the verdict thaws, or a dump that it will not vote for
	shipped  // source, its vote
	staged   // target, everything is here
	releasing
	ended // thawed, destroyed, running, discarded
)

// attempt is one side of a migration, at a host.
type attempt struct {
	id      uint8
	role    role
	journal journalled
	epoch   uint8 // of the container when it was planned
	step    uint8 // as reported; lost with the agent
	err     bool  // wish to abort; lost with the agent
	sent    bool  // source: everything; lost with the agent
	asks    bool  // source: it waits for the word whether the twins fit; lost with the agent
	thaws   uint8 // source: so far; lost with the agent
	knows   phase // the record's phase as last heard; lost with the agent
	closed  bool
}

func (a *attempt) active() bool { return a.id != 0 && a.journal != ended }

// view is the last directive, as far as it is not about the attempt.
type view struct {
	owns    bool
	epoch   uint8
	runGen  uint8
	begin   uint8 // a migration that may be begun; 0: none
	planned uint8 // the container's epoch when it was planned
	source  uint8
	phase   phase
	discard uint8 // epoch of a copy that is dead; 0: none
}

// host is one machine with its agent.
type host struct {
	boot   uint8
	cut    bool // off from the masters
	leased bool
	kind   copyKind
	epoch  uint8 // of the copy
	runGen uint8
	fenced bool // the network of the copy is cut off
	try    attempt
	files  bool // the attempt's staging directory is complete
	images bool // the attempt's memory images are there
	held   bool // restored, before the first instruction
	twins  bool // likewise, but from a dump after which the container has run
	view   view
}

// heard is an agent's last report. While a host is reachable that is what it is now; a report that is late, or of an agent that is no
// more, takes a cut link.
type heard struct {
	valid bool
	boot  uint8
	id    uint8
	role  role
	step  uint8
	err   bool
	kind  copyKind
	epoch uint8
	gen   uint8
	stage bool
}

// word is what the agents tell each other of a dump.
type word uint8

// The source says the first three with a dump, and the target answers an update with one of the others.
const (
	finalDump word = iota
	earlyDump
	updateDump
	fit
	misfit
)

// place is where files or memory can be.
type place uint16

// The places: of files, and of memory.
const (
	liveFiles   place = 1 << iota // of host 0; shifted by one for host 1
	_                             //
	stagedFiles                   // likewise
	_
	wire // what the source has sent and the target has not taken in yet
	liveMemory
	_
	imagesMemory
)

func at(p place, host uint8) place { return p << host }

const anyFiles = liveFiles | liveFiles<<1 | stagedFiles | stagedFiles<<1 | wire

// state is everything. Two equal states have the same future. It has no pointers and no padding, so that comparing and hashing are cheap.
type state struct {
	newest place // where the newest files and memory are
	rec    record
	old    record // what a deposed leader still believes
	terms  uint8  // bit i: host i has obeyed the present leader; with no deposed one, both
	heard  [hosts]heard
	host   [hosts]host
	lost   bool  // memory went with a host, or with the agent that was about to release it: a cold start is right
	sent   uint8 // the attempt whose files and images are on the wire; 0: none
	word   word  // the last one about them
	faults uint8 // that may still come

	broken violation // found by the transition that led here; for ever
}

// violation is a promise that was broken.
type violation uint8

// The violations, by the numbers of the package comment.
const (
	kept violation = iota
	twoCopies
	notItsOwner
	oldFiles
	oldMemory
	filesGone
	memoryThrownAway
)

func (v violation) String() string {
	return [...]string{"", "I1: two copies answer", "I2: it runs where it does not belong", "I3: it runs on old files", "I3: it runs with old memory",
		"I4: the newest files are gone", "I4: its memory was thrown away, and nothing had gone down"}[v]
}

// normal brings the state to its one form: who is reachable is heard, and what nobody will read any more is empty.
func (s *state) normal() {
	if s.terms == 3 {
		s.old = record{}
	}
	for i := range s.host {
		h := &s.host[i]
		if !h.cut {
			s.heard[i] = heard{valid: true, boot: h.boot, id: h.try.id, role: h.try.role, step: h.try.step, err: h.try.err,
				kind: h.kind, epoch: h.epoch, gen: h.runGen, stage: h.try.active() && h.try.role == target}
			s.rec.offline[i], s.rec.nodeBoot[i] = false, h.boot
		}
		if h.try.active() {
			h.view.begin, h.view.planned, h.view.source, h.view.phase, h.view.discard = 0, 0, 0, none, 0
		}
	}
}

// settled is what every state must be able to come to.
func (s *state) settled() bool {
	if s.rec.migration != 0 && !s.rec.closed {
		return false
	}
	o := &s.host[s.rec.owner]
	return o.kind == running && !o.fenced && o.epoch == s.rec.epoch && s.host[other(s.rec.owner)].kind == nothing &&
		s.host[0].try.id == 0 && s.host[1].try.id == 0 && !s.host[0].files && !s.host[1].files && !s.host[0].held && !s.host[1].held &&
		!s.host[0].twins && !s.host[1].twins
}

// check returns the invariant that does not hold, empty if all do.
func (s *state) check() violation {
	if s.broken != kept {
		return s.broken
	}
	answering := 0
	for i := range s.host {
		h := &s.host[i]
		if h.kind == running || h.kind == frozen && !h.fenced {
			answering++
		}
		if h.kind == running && s.rec.owner != uint8(i) {
			return notItsOwner
		}
	}
	switch {
	case answering > 1:
		return twoCopies
	case s.newest&anyFiles == 0:
		return filesGone
	}
	return kept
}

func (s state) String() string {
	var b strings.Builder
	r := s.rec
	fmt.Fprintf(&b, "container: host %d epoch %d gen %d; migration %d from %d: %v closed %v steps %d/%d errors %v/%v; newest %b", r.owner, r.epoch, r.runGen,
		r.migration, r.source, r.phase, r.closed, r.from, r.to, r.fromError, r.toError, s.newest)
	for i, h := range s.host {
		fmt.Fprintf(&b, "\n    host %d: boot %d cut %v leased %v copy %v epoch %d gen %d fenced %v; attempt %+v files %v images %v held %v twins %v; view %+v; heard %+v",
			i, h.boot, h.cut, h.leased, h.kind, h.epoch, h.runGen, h.fenced, h.try, h.files, h.images, h.held, h.twins, h.view, s.heard[i])
	}
	return b.String()
}
