package migrate

import (
	"slices"
	"time"
)

// pace works out of the rounds of memory how many bytes per second go over, and how many the container writes to: each round but the first
// has what was written to during the one before it. 0: not known.
func pace(rounds []Round) (rate, dirty float64) {
	var bytes uint64
	var took time.Duration
	for i, r := range rounds {
		if r.Took > 0 {
			rate = max(rate, float64(r.Bytes-r.Elided)/r.Took.Seconds()) // the slower ones had company
		}
		if i > 0 {
			bytes, took = bytes+r.Bytes, took+rounds[i-1].Took
		}
	}
	if took > 0 {
		dirty = float64(bytes) / took.Seconds()
	}
	return rate, dirty
}

// forecast is how long a container will stand still if it is frozen now: base is what that takes without memory, and as much memory will be
// left as the last round had. That takes no longer than it did then, which was less than the link needs if it was zeros.
func forecast(base time.Duration, rounds []Round) time.Duration {
	rate, _ := pace(rounds)
	if rate == 0 {
		return base
	}
	last := rounds[len(rounds)-1]
	return base + max(min(seconds(last.Bytes, rate), last.Took), onLink(last, rounds))
}

// onLink is how long the link needs for a round, which may compress worse than the others. Smaller rounds say nothing of that: they may
// have gone in one burst.
func onLink(r Round, all []Round) time.Duration {
	if r.Wire == 0 {
		return 0
	}
	took := r.Took
	for _, o := range all {
		if o.Wire >= r.Wire {
			took = min(took, time.Duration(float64(o.Took)*float64(r.Wire)/float64(o.Wire)))
		}
	}
	return took
}

// filesLeft is how long the last changes of files will take under the freeze; 0: they are so few that the dump hides them.
func (s *Source) filesLeft() time.Duration {
	n := len(s.rounds)
	if n == 0 || s.rounds[n-1].Wire <= budgetBytes {
		return 0
	}
	return onLink(s.rounds[n-1], slices.Concat(s.rounds, s.mem.rounds))
}

func seconds(bytes uint64, rate float64) time.Duration {
	return time.Duration(float64(bytes) / rate * float64(time.Second))
}
