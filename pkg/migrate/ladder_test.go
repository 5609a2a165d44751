package migrate

import (
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// climb counts what happens on the ladder when the container is expected to stand still for as long as expected says, with a share of its CPU time.
func climb(l ladder, base time.Duration, expected func(share float64) time.Duration) (rounds int, share float64, last rung) {
	share = 1
	for ; ; rounds++ {
		r := l.next(expected(share), base)
		if r.freeze || r.refuse || r.post {
			return rounds, share, r
		}
		if r.share > 0 {
			share = r.share
		}
	}
}

func TestLadder(t *testing.T) {
	writes := func(share float64) time.Duration { return time.Duration(share * float64(time.Second)) }
	for name, c := range map[string]struct {
		l      ladder
		base   time.Duration
		rounds int
		share  float64
		last   rung
	}{
		"no limit":                   {ladder{}, 0, 0, 1, rung{freeze: true}},
		"short enough":               {ladder{limit: time.Second, strict: true}, 0, 0, 1, rung{freeze: true}},
		"too long, and ordered so":   {ladder{limit: 300 * time.Millisecond, strict: true}, 0, 5, 1, rung{refuse: true}},
		"too long, and only wished":  {ladder{limit: 300 * time.Millisecond}, 0, 2, 1, rung{freeze: true}},
		"slowed down enough":         {ladder{limit: 300 * time.Millisecond, strict: true, throttle: true}, 0, 6, .3, rung{freeze: true}},
		"never slow enough":          {ladder{limit: time.Millisecond, strict: true, throttle: true}, 0, 13, .01, rung{refuse: true}},
		"then post-copy, if allowed": {ladder{limit: time.Millisecond, strict: true, postcopy: true}, 0, 5, 1, rung{post: true}},
		"a wish beyond reach":        {ladder{limit: 300 * time.Millisecond, throttle: true}, 600 * time.Millisecond, 0, 1, rung{freeze: true}},
		"little to gain":             {ladder{limit: 950 * time.Millisecond, throttle: true}, 900 * time.Millisecond, 0, 1, rung{freeze: true}},
		"a limit beyond reach":       {ladder{limit: 300 * time.Millisecond, strict: true}, 600 * time.Millisecond, 0, 1, rung{refuse: true}},
		"never slow enough, wished":  {ladder{limit: time.Millisecond, throttle: true}, 0, 10, .01, rung{freeze: true}},
	} {
		rounds, share, last := climb(c.l, c.base, writes)
		if rounds != c.rounds || share != c.share || last != c.last {
			t.Errorf("%s: %+v after %d rounds at %v, want %+v after %d at %v", name, last, rounds, share, c.last, c.rounds, c.share)
		}
	}
}

// What the container does not notice is tried first.
func TestMoreStreamsComeFirst(t *testing.T) {
	l := ladder{limit: time.Millisecond, throttle: true, postcopy: true}
	for rounds, want := range []rung{{widen: true}, {}, {share: .3}} {
		if got := l.next(time.Second, 0); got != want {
			t.Errorf("after %d rounds: %+v, want %+v", rounds, got, want)
		}
	}
}

// Whatever the container does, the ladder ends, and nothing is frozen for longer than was ordered.
func TestLadderEnds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := ladder{limit: time.Duration(rapid.Int64Range(0, int64(time.Second)).Draw(t, "limit")), strict: rapid.Bool().Draw(t, "strict"),
			throttle: rapid.Bool().Draw(t, "throttle"), postcopy: rapid.Bool().Draw(t, "postcopy")}
		var last time.Duration
		base := time.Duration(rapid.Int64Range(0, int64(2*time.Second)).Draw(t, "base"))
		rounds, _, r := climb(l, base, func(float64) time.Duration {
			last = time.Duration(rapid.Int64Range(0, int64(2*unasked)).Draw(t, "expected"))
			return last
		})
		if rounds > maxLadderRounds {
			t.Fatalf("%d rounds", rounds)
		}
		if l.strict && l.limit > 0 && r.freeze && last > l.limit {
			t.Fatalf("frozen for %v, with a limit of %v", last, l.limit)
		}
		if !l.strict && r.freeze && last > unasked {
			t.Fatalf("frozen for %v, and nobody has asked for that", last)
		}
	})
}

// A server writes to random pages, and twice as efficiently once it falls behind. However large it is, the rounds go on until it meets the goal.
func TestHeavyWritersMeetTheGoal(t *testing.T) {
	const goal, base = 500 * time.Millisecond, 50 * time.Millisecond
	for _, memory := range []float64{2, 35, 600} { // seconds on the link
		for _, dirty := range []float64{.9, 2, 10} { // by the link's rate
			sent, written := memory, memory
			rounds, share, last := climb(ladder{limit: goal, throttle: true}, base, func(share float64) time.Duration {
				sent, written = written, memory*(1-math.Exp(-dirty*min(1, 2*share)*written/memory))
				return base + time.Duration(sent*float64(time.Second))
			})
			if !last.freeze || written > (goal-base).Seconds() || share*dirty < .09 {
				t.Errorf("%v s of memory, written at %v times the link: %+v with %.2f s left, after %d rounds at %v", memory, dirty, last, written, rounds, share)
			}
		}
	}
}
