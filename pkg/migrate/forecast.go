package migrate

import "time"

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
	return base + min(seconds(last.Bytes, rate), last.Took)
}
