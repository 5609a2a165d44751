package migrate

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// A container that writes to its memory faster than that goes over would stand still for longer than is wished. Then the next rung is tried:
//
//	more streams       a connection may be the limit, and not the link
//	another round      what a container writes comes in bursts
//	less CPU time      unless that is turned off
//	post-copy          if that is allowed
//	freeze, or refuse  as was ordered
type ladder struct {
	limit    time.Duration // 0: it may take what it takes
	strict   bool          // rather not at all than longer
	throttle bool
	postcopy bool

	rounds   int           // made so far
	tries    int           // those of them before throttling that followed one without progress
	cuts     int           // how many of shares were used
	settling bool          // the next round has what was written before the last cut or pause, and proves nothing
	left     time.Duration // what the transfer under the freeze would have taken before the last round
}

// unasked is for how long a container may stand still that nobody has allowed more, or ordered to be copied under the freeze.
const unasked = 30 * time.Second

// longOrdered tells whether a long freeze is what was asked for.
func longOrdered(m cluster.Migration) bool {
	return m.Mode == cluster.ModeStopCopy || m.MaxDowntime > unasked
}

func ladderOf(m cluster.Migration) ladder {
	if m.MaxDowntime > 0 {
		return ladder{limit: m.MaxDowntime, strict: true, throttle: m.Throttle, postcopy: m.PostCopy}
	}
	return ladder{limit: m.Downtime, strict: m.KeepGoal, throttle: m.Throttle, postcopy: m.PostCopy}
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
	// maxLadderRounds ends the ladder whatever the container does.
	maxLadderRounds = 40
	// A round makes progress if it leaves at most this part of what the one before left. When nothing else is left to try, slowProgress will do.
	progress, slowProgress = .75, .9
)

// shares of its CPU time that a container is left, one after the other. The steps are steep, since each costs two rounds, and a server that
// falls behind works in larger batches: it writes more than half as much with half the time.
var shares = []float64{.3, .1, .03, .01}

// bound is the longest freeze that there may be.
func (l *ladder) bound() time.Duration {
	if l.strict {
		return l.limit
	}
	return unasked
}

// aim is the estimate that ends the ladder. Where the fixed work takes all of a wish or nearly all, no container is slowed down for the
// little that it could gain.
func (l *ladder) aim(base time.Duration) time.Duration {
	switch {
	case l.limit == 0:
		return unasked
	case l.strict:
		return l.limit
	case base > l.limit:
		return max(l.limit, min(2*base, unasked))
	}
	return max(l.limit, min(base+base/4, unasked))
}

// next decides what follows a round. base is the part of the expected freeze that no rung makes shorter.
func (l *ladder) next(expected, base time.Duration) rung {
	if expected <= l.aim(base) {
		l.settling = true // if it is asked again, then after a pause in the rounds
		if l.strict && l.cuts == 0 {
			l.tries = 0 // a burst of writing is no reason to give up
		}
		return rung{freeze: true}
	}
	if base < l.aim(base) && l.rounds < maxLadderRounds {
		if r, ok := l.climb(expected - base); ok {
			l.rounds++
			return r
		}
	}
	if l.postcopy {
		return rung{post: true}
	}
	refuse := l.strict || expected > unasked
	return rung{freeze: !refuse, refuse: refuse}
}

// climb chooses how the next round is made, if another one may help. It stays on a rung while the rounds make progress.
func (l *ladder) climb(left time.Duration) (r rung, ok bool) {
	tries, enough := easyTries, progress
	if l.strict {
		tries = strictTries
	}
	if l.cuts == len(shares) {
		enough = slowProgress
	}
	stay := l.settling || float64(left) <= enough*float64(l.left)
	l.left, l.settling, r.widen = left, false, l.rounds == 0
	switch {
	case stay:
	case l.tries < tries:
		l.tries++
	case l.throttle && l.cuts < len(shares):
		r.share, l.settling = shares[l.cuts], true
		l.cuts++
	default:
		return r, false
	}
	return r, true
}

// TooLongError says why a container was not frozen.
type TooLongError struct {
	Expected, Limit time.Duration // Expected is what nine of ten freezes keep
	Base            time.Duration // the part of Expected that does not depend on what the container writes
	Dirty           float64       // bytes of memory per second that it writes to
	Throttled       bool          // throttling was allowed
	Guess           bool          // no migration has told yet how fast this cluster is
	Goal            bool          // Limit is the cluster's goal, and Expected has no margin: see [cluster.Migration.KeepGoal]
}

func (e *TooLongError) Error() string {
	if e.Goal {
		why := fmt.Sprintf("it writes to %.0f MiB of memory per second", e.Dirty/(1<<20))
		if e.Expected < 2*e.Base {
			why = fmt.Sprintf("%v of that do not depend on what it writes", e.Base.Round(time.Millisecond))
		}
		return missesGoal(e.Expected, e.Limit, why).Error()
	}
	advice := "raise --max-downtime"
	switch {
	case e.Guess:
		advice += " once: nothing was moved in this cluster yet, so the estimate is a guess"
	case e.Expected > 2*e.Base:
		advice = fmt.Sprintf("raise --max-downtime, or move it when it writes to less than %.0f MiB of memory per second", e.Dirty/(1<<20))
		if !e.Throttled {
			advice += ", or leave out --throttle=false"
		}
	}
	return fmt.Sprintf("the estimated downtime is up to %v, and %v is the limit; %s", e.Expected.Round(time.Millisecond), e.Limit, advice)
}

// missesGoal refuses a move that nobody has ordered.
func missesGoal(expected, goal time.Duration, why string) error {
	return fmt.Errorf("the estimated downtime of %v exceeds the goal of %v: %s; migrate it yourself, or allow more with 'rebalance set downtime=DURATION'",
		expected.Round(time.Millisecond), goal, why)
}

// burden says what makes the freeze long.
func (s *Source) burden(m cluster.Migration) string {
	sent, base := s.mem.sent, s.base(m)
	switch {
	case s.stats.Expected < 2*base && s.stats.Work.Memory > s.stats.Work.State:
		return fmt.Sprintf("it has %d MiB of shared memory and files in memory, and %d MiB that can't be watched",
			(sent.FileBytes+sent.SharedBytes+sent.ComparedBytes)>>20, sent.DumpBytes>>20)
	case s.stats.Expected < 2*base && s.unlinkedDowntime() > base/2:
		return fmt.Sprintf("it has %d MiB of deleted files open", s.unlinked>>20)
	case s.stats.Expected < 2*base && s.census.Processes > 0:
		return "it has " + s.census.String()
	case s.filesLeft() > forecast(0, s.mem.rounds):
		return "it writes to its files faster than they are copied"
	}
	return fmt.Sprintf("it writes to %.0f MiB of memory per second", float64(s.stats.MemoryDirty)/(1<<20))
}

// worst adds the margin to an estimate if the freeze has a deadline.
func worst(m cluster.Migration, expected time.Duration) time.Duration {
	if m.MaxDowntime > 0 {
		return m.Predicted.Worst(expected)
	}
	return expected
}

// worst does that for the coming freeze.
func (s *Source) worst(m cluster.Migration, expected time.Duration) time.Duration {
	if s.twinned() {
		m.Predicted.Margin = cmp.Or(m.Predicted.Twins.Margin, m.Predicted.Margin)
	}
	return worst(m, expected)
}

// tooLong refuses the freeze for what is expected of it.
func (s *Source) tooLong(m cluster.Migration) error {
	return s.nameTwins(s.nameUnlinked(&TooLongError{Expected: s.worst(m, s.stats.Expected), Limit: s.ladder.bound(), Base: s.worst(m, s.base(m)),
		Dirty: float64(s.stats.MemoryDirty), Throttled: m.Throttle, Guess: m.Predicted.Guess, Goal: m.KeepGoal}))
}

// withinReach refuses a container whose fixed work alone exceeds a strict limit.
func (s *Source) withinReach(m cluster.Migration) error {
	if s.expect(m, 0); s.ladder.strict && s.worst(m, s.stats.Expected) > s.ladder.limit {
		return s.tooLong(m)
	}
	return nil
}

// stoppedInTime is inTime for a container whose memory goes over under the freeze: only the masters can tell how long that takes.
func (s *Source) stoppedInTime(m cluster.Migration) error {
	way, known := m.Predicted.Of(cluster.ModeStopCopy)
	s.expect(m, max(0, way.Frozen-m.Predicted.Base))
	l, expected := s.ladder, s.stats.Expected
	why := fmt.Sprintf("its memory can't be copied while it runs (%s)", s.stats.Why)
	switch {
	case l.strict && !known:
		return fmt.Errorf("the downtime is limited and cannot be estimated: %s", why)
	case m.KeepGoal && expected > l.limit:
		return missesGoal(expected, l.limit, why)
	case l.strict && worst(m, expected) > l.limit, !longOrdered(m) && expected > unasked:
		return fmt.Errorf("the estimated downtime is up to %v, and %v is the limit: %s; raise --max-downtime",
			m.Predicted.Worst(expected).Round(time.Millisecond), l.bound(), why)
	}
	return nil
}

// inTime returns when the container may be frozen, and notes what is expected of that. An error refuses it.
func (s *Source) inTime(ctx context.Context, m cluster.Migration) error {
	for s.mem.source != nil {
		if err := s.withinReach(m); err != nil || s.post {
			return err
		}
		rate, dirty := pace(s.mem.rounds)
		if s.stats.MemoryRate = uint64(rate); s.stats.Throttled == 0 && s.stats.EarlyPause == 0 { // the masters learn from it how the container writes when left alone
			s.stats.MemoryDirty = uint64(dirty)
		}
		s.expect(m, forecast(s.filesLeft(), s.mem.rounds))
		l := s.ladder
		l.postcopy = m.PostCopy && worst(m, s.baseOf(m, false)+s.filesLeft()) <= l.bound() && forecast(0, s.mem.rounds) > s.filesLeft() // files can't come later
		r := l.next(s.worst(m, s.stats.Expected), s.worst(m, s.base(m)))
		switch {
		case r.post:
			s.post, s.stats.Way, s.stats.Why = true, cluster.ModePostCopy, s.burden(m)
			s.expect(m, s.filesLeft())
			return nil
		case r.refuse:
			return s.tooLong(m)
		case r.freeze:
			if s.stats.Why = ""; l.limit > 0 && s.stats.Expected > l.limit {
				s.stats.Why = fmt.Sprintf("the target downtime was %v, and %s", l.limit, s.burden(m))
				s.log.Warn("the estimated downtime exceeds the target", "expected", s.stats.Expected, "aim", l.limit, "dirty", uint64(dirty), "rate", uint64(rate))
			}
			return nil
		case r.widen:
			if err := s.out.Widen(ctx); err != nil { // if the others are broken, too, the round says so
				s.log.Warn("no more streams can be opened", "err", err)
			}
			s.stats.Widened = s.out.Streams()
		case r.share > 0:
			s.throttle(ctx, r.share)
		}
		if err := s.catchUp(ctx); err != nil {
			return err
		}
	}
	return s.nameUnlinked(s.stoppedInTime(m))
}

// throttle slows the container down. If the host cannot, the ladder goes on without that rung.
func (s *Source) throttle(ctx context.Context, share float64) {
	if err := s.cfg.Engine.Throttle(ctx, s.attempt, share); err != nil {
		s.log.Warn("the container cannot be slowed down", "err", err)
		s.ladder.throttle = false
		return
	}
	s.log.Info("the container is slowed down", "share", share, "expected", s.stats.Expected, "limit", s.ladder.limit)
	s.stats.Throttled = share
}
