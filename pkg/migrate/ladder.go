package migrate

import (
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// A container that writes to its memory faster than that goes over would stand still for longer than is wished. Then the next rung is tried:
//
//	more streams       a connection may be the limit, and not the link
//	another round      what a container writes comes in bursts
//	less CPU time      if that is allowed
//	post-copy          if that is allowed
//	freeze, or refuse  as was ordered
type ladder struct {
	limit    time.Duration // 0: it may take what it takes
	strict   bool          // rather not at all than longer
	throttle bool
	postcopy bool
}

// unasked is for how long a container may stand still that nobody has allowed more, or ordered to be copied under the freeze.
const unasked = 30 * time.Second

// longOrdered tells whether a long freeze is what was asked for.
func longOrdered(m cluster.Migration) bool {
	return m.Mode == cluster.ModeStopCopy || m.MaxDowntime > unasked
}

func ladderOf(m cluster.Migration) ladder {
	if m.MaxDowntime > 0 {
		return ladder{m.MaxDowntime, true, m.Throttle, m.PostCopy}
	}
	return ladder{m.Downtime, false, m.Throttle, m.PostCopy}
}

// rung is what to do next.
type rung struct {
	freeze, refuse, post bool    // else another round
	widen                bool    // over more streams, from now on
	share                float64 // of the CPU time, from now on; 0: as it is
}

const (
	// strictTries and easyTries are how many more rounds are made before anything else is tried. Each costs bytes.
	strictTries, easyTries = 5, 2
	// settling is how many rounds are made with each share: the first one still has what was written before.
	settling = 2
)

// shares of its CPU time that a container is left, one after the other.
var shares = []float64{.5, .25, .12, .06}

// bound is the longest freeze that there may be.
func (l ladder) bound() time.Duration {
	if l.strict {
		return l.limit
	}
	return unasked
}

// next decides after so many more rounds. base is the part of the expected freeze that no rung makes shorter. Pure.
func (l ladder) next(expected, base time.Duration, rounds int) rung {
	if expected <= l.limit || l.limit == 0 && expected <= unasked {
		return rung{freeze: true}
	}
	if !l.strict && base > l.limit && expected < min(2*base, unasked) {
		return rung{freeze: true} // and the wish is beyond reach
	}
	tries := easyTries
	if l.strict {
		tries = strictTries
	}
	if rounds < tries {
		return rung{widen: rounds == 0}
	}
	if slow := rounds - tries; l.throttle && slow < settling*len(shares) {
		if slow%settling > 0 {
			return rung{}
		}
		return rung{share: shares[slow/settling]}
	}
	if l.postcopy {
		return rung{post: true}
	}
	refuse := l.strict || expected > unasked
	return rung{freeze: !refuse, refuse: refuse}
}

// TooLongError says why a container was not frozen.
type TooLongError struct {
	Expected, Limit time.Duration // Expected is what nine of ten freezes keep
	Base            time.Duration // the part of Expected that does not depend on what the container writes
	Dirty           float64       // bytes of memory per second that it writes to
	Throttled       bool          // and that although it had less CPU time
	Guess           bool          // no migration has told yet how fast this cluster is
}

func (e *TooLongError) Error() string {
	advice := "raise --max-downtime"
	switch {
	case e.Guess:
		advice += " once: nothing was moved in this cluster yet, and what is expected of it is a guess"
	case e.Expected > 2*e.Base:
		advice = fmt.Sprintf("raise --max-downtime, or move it when it writes to less than %.0f MiB of memory per second", e.Dirty/(1<<20))
		if !e.Throttled {
			advice += ", or give --throttle"
		}
	}
	return fmt.Sprintf("the estimated downtime is up to %v, and %v is the limit; %s", e.Expected.Round(time.Millisecond), e.Limit, advice)
}

// burden says what makes the freeze long.
func (s *Source) burden(m cluster.Migration, dirty float64) string {
	if sent := s.mem.sent; s.stats.Expected < 2*s.base(m) && sent.FileBytes+sent.SharedBytes+sent.DumpBytes > 0 {
		return fmt.Sprintf("it has %d MiB of shared memory and files in memory, and %d MiB that can't be watched",
			(sent.FileBytes+sent.SharedBytes)>>20, sent.DumpBytes>>20)
	}
	return fmt.Sprintf("it writes to %.0f MiB of memory per second", dirty/(1<<20))
}

// stoppedInTime is inTime for a container whose memory goes over under the freeze: only the masters can tell how long that takes.
func (s *Source) stoppedInTime(m cluster.Migration, l ladder) error {
	way, known := m.Predicted.Of(cluster.ModeStopCopy)
	way.Frozen += s.unlinkedDowntime()
	s.stats.Expected = way.Frozen
	worst := m.Predicted.Worst(way.Frozen)
	switch {
	case l.strict && !known:
		return fmt.Errorf("the downtime is limited and cannot be estimated: its memory can't be copied while it runs (%s)", s.stats.Why)
	case l.strict && worst > l.limit, !longOrdered(m) && way.Frozen > unasked:
		return fmt.Errorf("the estimated downtime is up to %v, and %v is the limit: its memory can't be copied while it runs (%s); raise --max-downtime",
			worst.Round(time.Millisecond), l.bound(), s.stats.Why)
	}
	return nil
}

// inTime returns when the container may be frozen, and notes what is expected of that. An error refuses it.
func (s *Source) inTime(ctx context.Context, m cluster.Migration) error {
	l := ladderOf(m)
	worst := func(expected time.Duration) time.Duration { // a limit is to be kept, a wish only nearly
		if l.strict {
			return m.Predicted.Worst(expected)
		}
		return expected
	}
	if base := worst(s.base(m)); l.strict && base > l.limit && s.mem.source != nil { // whatever becomes of its memory
		_, dirty := pace(s.mem.rounds)
		return s.nameUnlinked(&TooLongError{Expected: base, Limit: l.limit, Base: base, Dirty: dirty, Guess: m.Predicted.Guess})
	}
	if s.post {
		s.stats.Expected = s.base(m)
		return nil
	}
	if s.mem.source == nil {
		return s.nameUnlinked(s.stoppedInTime(m, l))
	}
	for ; ; s.rungs++ { // a freeze that was near is off again if the container writes more by then
		rate, dirty := pace(s.mem.rounds)
		s.stats.MemoryRate, s.stats.MemoryDirty, s.stats.Expected = uint64(rate), uint64(dirty), forecast(s.base(m), s.mem.rounds)
		r := l.next(worst(s.stats.Expected), worst(s.base(m)), s.rungs)
		switch {
		case r.post:
			s.post, s.stats.Way, s.stats.Expected = true, cluster.ModePostCopy, s.base(m)
			s.stats.Why = fmt.Sprintf("it writes to %.0f MiB of memory per second", dirty/(1<<20))
			return nil
		case r.refuse:
			return s.nameUnlinked(&TooLongError{worst(s.stats.Expected), l.bound(), worst(s.base(m)), dirty, s.stats.Throttled > 0, m.Predicted.Guess})
		case r.freeze:
			if l.limit > 0 && s.stats.Expected > l.limit {
				s.stats.Why = fmt.Sprintf("%v was aimed at, and %s", l.limit, s.burden(m, dirty))
				s.log.Warn("the estimated downtime exceeds the target", "expected", s.stats.Expected, "aim", l.limit, "dirty", uint64(dirty), "rate", uint64(rate))
			}
			return nil
		case r.widen:
			if err := s.out.Widen(ctx); err != nil { // if the others are broken, too, the round says so
				s.log.Warn("no more streams can be opened", "err", err)
			}
			s.stats.Widened = s.out.Streams()
		case r.share > 0:
			s.log.Info("the container is slowed down", "share", r.share, "expected", s.stats.Expected, "limit", l.limit)
			if err := s.cfg.Engine.Throttle(ctx, s.attempt, r.share); err != nil {
				return err
			}
			s.stats.Throttled = r.share
		}
		if err := s.memoryRound(ctx); err != nil {
			return err
		}
	}
}
