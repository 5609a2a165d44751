package balance

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

func TestRemember(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	move := func(ctid, plan string, ago time.Duration, phase cluster.Phase) cluster.Migration {
		return cluster.Migration{CTID: ctid, Plan: plan, Source: "n1", Target: "n2", Phase: phase, Closed: true, Created: now.Add(-ago)}
	}
	h := Remember([]cluster.Migration{
		move("101", "1", 10*time.Minute, cluster.PhaseDone),
		move("102", "1", 3*time.Hour, cluster.PhaseDone),
		move("103", "1", 8*time.Hour, cluster.PhaseDone),
		move("103", "1", 9*time.Hour, cluster.PhaseDone),
		move("104", "1", 10*time.Minute, cluster.PhaseFailed),
		move("105", "", 10*time.Minute, cluster.PhaseDone), // an operator's
		move("106", "1", 30*time.Hour, cluster.PhaseDone),
	}, cluster.DefaultRebalance, now)
	for ctid, want := range map[string]string{"101": "was moved 10m0s ago", "102": "", "103": "2 times", "104": "could not", "105": "was moved", "106": ""} {
		if got := h.Fixed[ctid]; (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", ctid, got, want)
		}
	}
	if h.Moved != 1 {
		t.Errorf("%d count against the budget, want 1", h.Moved)
	}
	for ctid, want := range map[string]int{"101": 1, "102": 1, "103": 0, "105": 0} {
		if len(h.Avoid[ctid]) != want {
			t.Errorf("%s avoids %v", ctid, h.Avoid[ctid])
		}
	}
}

// Predictions come to meet what is observed, although each one was made with the factor of its time.
func TestFactorConverges(t *testing.T) {
	const formula, real = 100 * time.Millisecond, 450 * time.Millisecond
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	var past []cluster.Migration
	for i := range 5 {
		f := Remember(past, cluster.DefaultRebalance, now).Factor("101")
		past = append(past, cluster.Migration{CTID: "101", Phase: cluster.PhaseDone, Closed: true, Created: now.Add(time.Duration(i) * time.Hour),
			Predicted: cluster.Prediction{Frozen: time.Duration(f * float64(formula)), Factor: f}, Stats: cluster.MigrationStats{Frozen: real}})
	}
	h := Remember(past, cluster.DefaultRebalance, now)
	for _, ctid := range []string{"101", "102"} { // what is not known of one is taken from all
		if f := h.Factor(ctid); math.Abs(f-4.5) > 0.01 {
			t.Errorf("%s: factor %v, want 4.5", ctid, f)
		}
	}
}

// Nine of ten freezes take no longer than expected times the margin, however unsteady they are.
func TestMargin(t *testing.T) {
	const formula, moves = 100 * time.Millisecond, 400
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	r := rand.New(rand.NewPCG(1, 2))
	var past []cluster.Migration
	if m, guess := Remember(nil, cluster.DefaultRebalance, now).Margin("101"); m < 2 || !guess {
		t.Errorf("with no experience a margin of %v, a guess: %v", m, guess)
	}
	past = append(past, cluster.Migration{CTID: "101", Phase: cluster.PhaseDone, Closed: true, Created: now.Add(-time.Hour), Predicted: cluster.Prediction{Frozen: formula, Factor: 1},
		Stats: cluster.MigrationStats{Frozen: time.Hour, Lost: "its target lost its power"}})
	if m, guess := Remember(past, cluster.DefaultRebalance, now).Margin("101"); !guess {
		t.Errorf("a margin of %v from one that was started anew", m)
	}
	kept := 0
	for i := range moves {
		h := Remember(past[max(0, len(past)-20):], cluster.DefaultRebalance, now)
		expected := time.Duration(h.Factor("101") * float64(formula))
		real := time.Duration(float64(formula) * (1.5 + r.ExpFloat64()/2))
		margin, _ := h.Margin("101")
		if real <= (cluster.Prediction{Margin: margin}).Worst(expected) {
			kept++
		}
		past = append(past, cluster.Migration{CTID: "101", Phase: cluster.PhaseDone, Closed: true, Created: now.Add(time.Duration(i) * time.Minute),
			Predicted: cluster.Prediction{Frozen: expected, Factor: h.Factor("101")}, Stats: cluster.MigrationStats{Frozen: real}})
	}
	if kept < moves*88/100 || kept > moves*96/100 {
		t.Errorf("%d of %d took no longer than they might", kept, moves)
	}
}

// What a link carried and a container wrote is what the next prediction is made of.
func TestRates(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	move := func(ctid, from, to string, rate, dirty, limit uint64) cluster.Migration {
		return cluster.Migration{CTID: ctid, Source: from, Target: to, Phase: cluster.PhaseDone, Closed: true, Created: now.Add(-2 * time.Hour), BWLimit: limit,
			Stats: cluster.MigrationStats{MemoryRate: rate, MemoryDirty: dirty, MemoryBytes: 1 << 30}}
	}
	h := Remember([]cluster.Migration{
		move("101", "n1", "n2", 500e6, 20e6, 0),
		move("102", "n3", "n1", 100e6, 0, 0),
		move("103", "n1", "n2", 1e6, 7e6, 1e6), // says nothing of the link
	}, cluster.DefaultRebalance, now)
	if a, b := h.Rate("n1", "n2"), h.Rate("n3", "n1"); a != 500e6 || b != 100e6 {
		t.Errorf("rates %v and %v", a, b)
	}
	if r := h.Rate("n2", "n3"); r <= 100e6 || r >= 500e6 {
		t.Errorf("a link of which nothing is known: %v", r)
	}
	c := scheduler.Container{ID: "101", Load: scheduler.Load{Memory: 1 << 30}}
	idle := Cost(h).Predict(scheduler.Container{ID: "102", Load: c.Load})
	if busy := Cost(h).Predict(c); busy.Frozen <= idle.Frozen || busy.Base != idle.Base {
		t.Errorf("one that writes: %+v, one that does not: %+v", busy, idle)
	}
}

func TestRefusedMovesBackOff(t *testing.T) {
	now := time.Now()
	var past []cluster.Migration
	for _, hours := range []time.Duration{1, 4, 16, 64, 168, 168} {
		now = now.Add(maxBackoff)
		past = append(past, cluster.Migration{CTID: "101", Plan: "1", Phase: cluster.PhaseFailed, Closed: true, Reason: "too slow", Created: now})
		if h := Remember(past, cluster.DefaultRebalance, now); h.until["101"].Sub(now) != hours*time.Hour || !strings.Contains(h.Fixed["101"], "too slow") {
			t.Errorf("after %d failures it waits %v: %s", len(past), h.until["101"].Sub(now), h.Fixed["101"])
		}
	}
	past = append(past, cluster.Migration{CTID: "101", Phase: cluster.PhaseDone, Closed: true, Created: now.Add(time.Minute)})
	if why := Remember(past, cluster.DefaultRebalance, now.Add(2*time.Hour)).Fixed["101"]; why != "" {
		t.Errorf("after a move that worked: %s", why)
	}
}

// What a source has found in one container predicts that one and those like it, and spoils no other prediction.
func TestWorkIsRemembered(t *testing.T) {
	const ms = time.Millisecond
	large := cluster.Migration{CTID: "101", Phase: cluster.PhaseDone, Predicted: cluster.Prediction{Factor: 1},
		Stats: cluster.MigrationStats{Expected: 300 * ms, Frozen: 600 * ms, Work: cluster.FreezeWork{Tasks: 10, State: 200 * ms, Memory: 100 * ms}}}
	writer := cluster.Migration{CTID: "104", Phase: cluster.PhaseDone, Created: time.Unix(1, 0), Predicted: cluster.Prediction{Factor: 2},
		Stats: cluster.MigrationStats{Expected: 500 * ms, Frozen: 200 * ms, Work: cluster.FreezeWork{State: 50 * ms, Transfer: 400 * ms}}}
	shared := writer
	shared.Stats.Work = cluster.FreezeWork{State: 50 * ms, Memory: 200 * ms}
	h := Remember([]cluster.Migration{large, writer, shared}, cluster.DefaultRebalance, time.Now())
	h.Borrow("102", func(ctid string) bool { return ctid == "101" })
	for _, c := range []struct {
		ctid  string
		tasks uint64
		want  time.Duration
	}{{"101", 10, 600 * ms}, {"101", 0, 600 * ms}, {"101", 30, 1000 * ms}, {"102", 10, 400 * ms}, {"103", 10, 120 * ms}} {
		if got := Cost(h).Predict(scheduler.Container{ID: c.ctid, Processes: c.tasks}).Base; got.Round(ms) != c.want {
			t.Errorf("%s with %d tasks: %v, want %v", c.ctid, c.tasks, got, c.want)
		}
	}
}

func TestRefusedMoves(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		frozen, limit time.Duration
		counted       int
		held          bool
	}{{0, 0, 0, true}, {0, time.Second, 0, true}, {0, 2 * time.Second, 0, false}, {time.Millisecond, 2 * time.Second, 1, true}} {
		m := cluster.Migration{CTID: "101", Plan: "1", Phase: cluster.PhaseFailed, Closed: true, Created: now, KeepGoal: true, Downtime: time.Second}
		m.Stats.Frozen = c.frozen
		if h := Remember([]cluster.Migration{m}, cluster.Rebalance{Downtime: c.limit}, now); h.Moved != c.counted || (h.Fixed["101"] != "") != c.held {
			t.Errorf("%+v: %d counted, held: %v", c, h.Moved, h.Fixed)
		}
	}
}

// A move with twins says nothing of one without.
func TestTwinsTeachNoFactor(t *testing.T) {
	m := cluster.Migration{CTID: "101", Phase: cluster.PhaseDone, Predicted: cluster.Prediction{Factor: 1},
		Stats: cluster.MigrationStats{Expected: time.Second, Frozen: time.Second / 4, Twins: 500}}
	if f, want := Remember([]cluster.Migration{m}, cluster.DefaultRebalance, time.Now()).Factor("101"), Remember(nil, cluster.DefaultRebalance, time.Now()).Factor("101"); f != want {
		t.Errorf("the factor is %v, want %v", f, want)
	}
}
