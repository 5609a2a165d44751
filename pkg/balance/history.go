package balance

import (
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	// NoReturn is how long a container is kept from a node that it was moved away from.
	NoReturn = 6 * time.Hour
	// PerDay is how often one container is moved by the cluster itself within a day.
	PerDay = 2
	day    = 24 * time.Hour
	// maxBackoff is the longest that a container is left alone because plans keep failing to move it.
	maxBackoff = 7 * day
)

// History is what past migrations say about the next ones.
type History struct {
	Moved int                 // made by the cluster itself within the last hour
	Fixed map[string]string   // CTID -> why it is not to be moved now
	Avoid map[string][]string // CTID -> nodes that it has left not long ago
	// until says when the entries of Fixed end, and returns when those of Avoid do, by CTID.
	until, returns map[string]time.Time
	counted        []time.Time // when each of Moved counts no longer, the soonest first
	// Factors are observed / predicted frozen times: by CTID, and "" of all.
	Factors map[string]float64
	recent  map[string][]float64 // the last ones, one by one
	suspect map[string]bool      // the last observation was an outlier
	// Work is what the sources have last found in containers, by CTID. surveyed lists those, the newest last.
	Work     map[string]cluster.FreezeWork
	surveyed []string
	// Dirty is how many bytes of memory per second containers wrote to when they were moved last, by CTID.
	Dirty map[string]float64
	// Rates are the bytes of memory per second that went from node to node: by [Way], and "" of all.
	Rates map[string]float64
}

// Way names the link from one node to another.
func Way(from, to string) string { return from + ">" + to }

// Bounds of a factor, and the weight of the newest observation in it.
const (
	minFactor, maxFactor = 0.1, 100
	newest               = 0.3
	// A freeze takes longer than each of the last ten once in eleven times. Fewer than enough may have been alike by chance: then the margin is at least few.
	memory, enough, few = 10, 5, 1.25
	// unknown is the margin where nothing was moved yet: the formula's constants are those of a fast host.
	unknown = 2.5
)

// Remember reads the migrations that the records still have.
func Remember(all []cluster.Migration, s cluster.Rebalance, now time.Time) History {
	h := History{Fixed: map[string]string{}, Avoid: map[string][]string{}, Factors: map[string]float64{}, suspect: map[string]bool{}, recent: map[string][]float64{}, Dirty: map[string]float64{}, Rates: map[string]float64{}}
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b cluster.Migration) int { return a.Created.Compare(b.Created) })
	h.until, h.returns = map[string]time.Time{}, map[string]time.Time{}
	hold := func(ctid, why string, until time.Time) {
		if until.After(now) && until.After(h.until[ctid]) {
			h.Fixed[ctid], h.until[ctid] = why, until
		}
	}
	h.Work = map[string]cluster.FreezeWork{}
	today := map[string][]time.Time{}
	backoff := map[string]time.Duration{} // after the last failure, by CTID
	for _, m := range all {
		age := now.Sub(m.Created)
		moved := m.Phase == cluster.PhaseDone || m.Phase == cluster.PhaseCommitted
		if moved {
			h.observe(m)
			if backoff[m.CTID] > 0 { // it can be moved after all
				delete(backoff, m.CTID)
				delete(h.Fixed, m.CTID)
				delete(h.until, m.CTID)
			}
		}
		if w := m.Stats.Work; w.State > 0 { // also of a rehearsal or a refusal
			if was := h.Work[m.CTID]; w.Twinned == 0 && was.Twinned > 0 { // as much of it may sleep as then
				w.Twinned = time.Duration(float64(w.State) * float64(was.Twinned) / float64(was.State))
			}
			h.Work[m.CTID], h.surveyed = w, append(h.surveyed, m.CTID)
		}
		if m.ForMaintenance() || m.Rehearse {
			continue // it was not to improve the balance, so undoing it is no oscillation
		}
		refused := m.Phase == cluster.PhaseFailed && m.Stats.Frozen == 0
		if m.Plan != "" && age < time.Hour && !refused {
			h.Moved, h.counted = h.Moved+1, append(h.counted, m.Created.Add(time.Hour))
		}
		switch {
		case moved:
			hold(m.CTID, fmt.Sprintf("was moved %s ago", age.Round(time.Second)), m.Created.Add(s.Cooldown))
		case refused && m.KeepGoal && m.Downtime < s.Downtime: // the limit was raised since
		case m.Closed:
			why, wait := fmt.Sprintf("could not be moved %s ago", age.Round(time.Second)), time.Hour
			if m.Reason != "" {
				why += " (" + m.Reason + ")"
			}
			if m.Plan != "" {
				wait = min(max(4*backoff[m.CTID], time.Hour), maxBackoff)
				backoff[m.CTID] = wait
			}
			hold(m.CTID, why, m.Created.Add(wait))
		}
		if m.Plan == "" || !moved {
			continue
		}
		if age < NoReturn {
			h.Avoid[m.CTID], h.returns[m.CTID] = append(h.Avoid[m.CTID], m.Source), m.Created.Add(NoReturn)
		}
		if age < day {
			times := append(today[m.CTID], m.Created)
			if today[m.CTID] = times; len(times) >= PerDay {
				hold(m.CTID, fmt.Sprintf("was moved %d times within a day", len(times)), times[len(times)-PerDay].Add(day))
			}
		}
	}
	return h
}

// observe takes a migration's real frozen time into the factors. A prediction has the factor that it was made with in it.
func (h *History) observe(m cluster.Migration) {
	s := m.Stats
	if s.MemoryRate > 0 {
		h.Dirty[m.CTID] = float64(s.MemoryDirty)
		if m.BWLimit == 0 && s.MemoryBytes >= bulk {
			learn(h.Rates, float64(s.MemoryRate), Way(m.Source, m.Target), "")
		}
	}
	if m.Lost() || !cluster.Live(m.Mode) || waitedForCommit(m) {
		return // its downtime was not that of a live migration
	}
	if s.Way == cluster.ModeStopCopy && s.ImageBytes >= bulk && s.Frozen > 0 {
		// Its downtime is mostly the transfer, which must not be counted again in the factor.
		if m.BWLimit == 0 && s.Frozen >= 2*m.Predicted.Base {
			learn(h.Rates, float64(s.ImageBytes)/s.Frozen.Seconds(), Way(m.Source, m.Target), "")
		}
		return
	}
	if s.Twins > 0 || s.EarlyPause > 0 {
		return // twins have their own factors, and a move that has lost them has still not dumped its sleepers under the freeze
	}
	if 2*s.Work.Transfer > max(s.Expected, s.Frozen) && len(h.recent[""]) > 0 {
		return // the fixed work is lost in the error of the transfer's estimate
	}
	expected := s.Expected // knows what was written to memory, and so tells more of the rest
	if expected == 0 {
		expected = m.Predicted.Frozen
	}
	if expected <= 0 || s.Frozen <= 0 || m.Predicted.Factor <= 0 {
		return
	}
	f := float64(s.Frozen) / float64(expected) * m.Predicted.Factor
	f = min(max(f, minFactor), maxFactor)
	if h.outlier(m.CTID, f) {
		return
	}
	keys := []string{m.CTID, ""}
	if s.Work.Memory > s.Work.State && len(h.recent[""]) > 0 {
		keys = keys[:1] // it says little about containers without such memory
	}
	for _, key := range keys {
		if len(h.recent[key]) == 1 && h.Factors[key] > outlierRatio*f { // the first observation was the outlier
			delete(h.Factors, key)
			delete(h.recent, key)
		}
		learn(h.Factors, f, key)
		r := append(h.recent[key], f)
		h.recent[key] = r[max(0, len(r)-memory):]
	}
}

// Borrow gives a container that was never moved the Work of a recent one that is like it, without that one's memory.
func (h History) Borrow(ctid string, alike func(ctid string) bool) {
	const recent = 50
	if _, known := h.Work[ctid]; known {
		return
	}
	for _, other := range slices.Backward(h.surveyed[max(0, len(h.surveyed)-recent):]) {
		if alike(other) {
			h.Work[ctid] = cluster.FreezeWork{Tasks: h.Work[other].Tasks, State: h.Work[other].State, Twinned: h.Work[other].Twinned}
			return
		}
	}
}

// Margin is how many times as long as predicted a container's freeze may take, but for one in ten. guess: no migration has told.
func (h History) Margin(ctid string) (margin float64, guess bool) {
	for _, key := range []string{ctid, ""} {
		r := h.recent[key]
		if len(r) == 0 {
			continue
		}
		margin = max(1, slices.Max(r)/h.Factor(ctid))
		if len(r) < enough {
			margin = max(margin, few)
		}
		return margin, false
	}
	return unknown, true
}

// learn takes a new observation into what is known under some keys.
func learn(known map[string]float64, v float64, keys ...string) {
	for _, key := range keys {
		if was, ok := known[key]; ok {
			known[key] = was + newest*(v-was)
		} else {
			known[key] = v
		}
	}
}

// Rate is how many bytes of memory per second go from one node to another; 0: nothing is known of any link.
func (h History) Rate(from, to string) float64 {
	if r, ok := h.Rates[Way(from, to)]; ok {
		return r
	}
	return h.Rates[""]
}

// Factor is what predictions for a container are to be multiplied by.
func (h History) Factor(ctid string) float64 {
	if f, ok := h.Factors[ctid]; ok {
		return f
	}
	if f, ok := h.Factors[""]; ok {
		return f
	}
	return 1
}
