package main

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Stage is one timed part of a move. At is its start, counted from the moment when the container was stopped: stages of before
// are negative.
type Stage struct {
	Name string        `json:"name"`
	At   time.Duration `json:"at_ns"`
	Took time.Duration `json:"took_ns"`
}

// Move is one measured migration.
type Move struct {
	Gap   time.Duration `json:"gap_ns"`            // the longest time between two answers that the client saw
	Stall time.Duration `json:"stall_ns"`          // the same, after the container runs again
	Back  time.Duration `json:"back_ns,omitempty"` // how long after that the readers, if any, got as much as before
	// Settled is what the readers get in the end, as a share of before.
	Settled float64           `json:"settled,omitempty"`
	Frozen  time.Duration     `json:"frozen_ns"` // as the way itself measures it
	Total   time.Duration     `json:"total_ns"`  // from the command's start to its end
	Wire    uint64            `json:"wire_bytes"`
	NoTwins string            `json:"no_twins,omitempty"` // why a move with --standby had none
	Bytes   map[string]uint64 `json:"bytes,omitempty"`    // by what was sent, as the way itself counts it
	Stages  []Stage           `json:"stages,omitempty"`
	Lost    int64             `json:"lost"` // increments lost, or, if negative, repeated
	// CRIU is its own time for our dump and restore, which leave memory out: without what it has waited for the agents.
	CRIU time.Duration `json:"criu_ns,omitempty"`
	// Expected is the source's estimate of Frozen, Work what it was made of, and Predicted the masters' estimate.
	Expected  time.Duration      `json:"expected_ns,omitempty"`
	Work      cluster.FreezeWork `json:"work,omitzero"`
	Predicted time.Duration      `json:"predicted_ns,omitempty"`
	// Throttled is the share of its CPU time that the container was left with; 0: all.
	Throttled float64 `json:"throttled,omitempty"`
	// Peak is the most memory that the target has used, as a share of the container's; 0: not measured.
	Peak float64 `json:"peak,omitempty"`
	// Refused: the container would have stood still for longer than was allowed, and was not moved.
	Refused bool `json:"refused,omitempty"`
	// Overran: that was found only at the deadline, so the limit was not kept.
	Overran bool   `json:"overran,omitempty"`
	Err     string `json:"error,omitempty"`
}

// good tells whether the move may be counted in the figures.
func (m Move) good() bool { return m.Err == "" && m.Lost == 0 }

// kept counts the moves that a container stood still for no longer than limit, and the others.
func kept(moves []Move, limit time.Duration) (kept, broken int) {
	for _, m := range moves {
		switch {
		case m.Overran:
			broken++
		case !m.good() || m.Refused:
		case m.Frozen <= limit:
			kept++
		default:
			broken++
		}
	}
	return kept, broken
}

// unstaged is the part of the frozen time that no stage covers.
func (m Move) unstaged() time.Duration {
	at := slices.SortedFunc(slices.Values(m.Stages), func(a, b Stage) int { return cmp.Compare(a.At, b.At) })
	var left, covered time.Duration // covered: all before this is accounted for
	for _, s := range at {
		if s.At > covered {
			left += min(s.At, m.Frozen) - min(covered, m.Frozen)
		}
		covered = max(covered, s.At+s.Took)
	}
	return left + max(0, m.Frozen-covered)
}

// Summary are the figures of all good moves of one way with one size.
type Summary struct {
	Moves       int           `json:"moves"`
	Failed      int           `json:"failed"`
	Refused     int           `json:"refused,omitempty"`
	GapMedian   time.Duration `json:"gap_median_ns"`
	GapWorst    time.Duration `json:"gap_worst_ns"`
	Stall       time.Duration `json:"stall_median_ns"`
	StallWorst  time.Duration `json:"stall_worst_ns"`
	Back        time.Duration `json:"back_median_ns,omitempty"`
	BackWorst   time.Duration `json:"back_worst_ns,omitempty"`
	Settled     float64       `json:"settled_median,omitempty"`
	Frozen      time.Duration `json:"frozen_median_ns"`
	FrozenWorst time.Duration `json:"frozen_worst_ns"`
	CRIU        time.Duration `json:"criu_median_ns,omitempty"`
	Total       time.Duration `json:"total_median_ns"`
	Wire        uint64        `json:"wire_bytes_median"`
	Unstaged    time.Duration `json:"unstaged_median_ns"` // frozen time that no stage covers
	// Stages are medians over the moves that had the stage, in the order of their median start.
	Stages []Stage `json:"stages"`
}

// completed returns the moves that were made and count.
func completed(moves []Move) []Move {
	return slices.DeleteFunc(slices.Clone(moves), func(m Move) bool { return !m.good() || m.Refused })
}

// summarize makes the figures of a row of moves.
func summarize(moves []Move) Summary {
	good, refused := completed(moves), 0
	for _, m := range moves {
		if m.good() && m.Refused {
			refused++
		}
	}
	gap := func(m Move) time.Duration { return m.Gap }
	stall := func(m Move) time.Duration { return m.Stall }
	back := func(m Move) time.Duration { return m.Back }
	frozen := func(m Move) time.Duration { return m.Frozen }
	return Summary{
		Moves:       len(moves),
		Failed:      len(moves) - len(good) - refused,
		Refused:     refused,
		GapMedian:   stats.Median(stats.Column(good, gap)),
		GapWorst:    stats.Max(stats.Column(good, gap)),
		Stall:       stats.Median(stats.Column(good, stall)),
		StallWorst:  stats.Max(stats.Column(good, stall)),
		Back:        stats.Median(stats.Column(good, back)),
		BackWorst:   stats.Max(stats.Column(good, back)),
		Settled:     stats.Median(stats.Column(good, func(m Move) float64 { return m.Settled })),
		Frozen:      stats.Median(stats.Column(good, frozen)),
		FrozenWorst: stats.Max(stats.Column(good, frozen)),
		CRIU:        stats.Median(stats.Column(good, func(m Move) time.Duration { return m.CRIU })),
		Total:       stats.Median(stats.Column(good, func(m Move) time.Duration { return m.Total })),
		Wire:        stats.Median(stats.Column(good, func(m Move) uint64 { return m.Wire })),
		Unstaged:    stats.Median(stats.Column(good, Move.unstaged)),
		Stages:      stages(good),
	}
}

func stages(moves []Move) []Stage {
	at, took := map[string][]time.Duration{}, map[string][]time.Duration{}
	for _, m := range moves {
		for _, s := range m.Stages {
			at[s.Name] = append(at[s.Name], s.At)
			took[s.Name] = append(took[s.Name], s.Took)
		}
	}
	out := make([]Stage, 0, len(at))
	for name := range at {
		out = append(out, Stage{name, stats.Median(at[name]), stats.Median(took[name])})
	}
	slices.SortFunc(out, func(a, b Stage) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Name, b.Name)) })
	return out
}
