package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
)

// The goals of live migration, numbered as in the table that is printed.
const (
	goalEmptyGap     = 60 * time.Millisecond  // 1: median, with no data
	goalGrowth       = 120 * time.Millisecond // 2: of the median gap per GiB, idle
	goalIdleRatio    = 1.0 / 8                // 2: gap by the classic way's, with goalMiB and links of 1 Gbit/s
	goalWritingRatio = 1.0 / 5                // 3: the same with a writer
	goalWire         = 2.0                    // 3: bytes by memory
	goalStall        = 50 * time.Millisecond  // 4: worst, after the resume
	goalBack         = 2 * time.Second        // 4: median, until readers get as much as before
	goalKept         = 0.9                    // 5: share of the moves with a limit that keep it, of those that were not refused
	goalCrowdedGap   = 250 * time.Millisecond // 6: median, with 20 more processes
	goalCrowdedRatio = 1.0 / 2                // 6: gap by the classic way's
	goalTail         = 2.5                    // 7: gap, p99 by the median
	goalPeak         = 1.25                   // 8: memory of a target that has little, by the container's
	goalMiB          = 1024
)

// goal is one thing that was asked for.
type goal struct {
	number        int
	what          string
	limit, got    string // without a limit it is only reported
	known, within bool
}

// goals compares the results with what was asked for. Pure.
func goals(results []Result) []goal {
	var out []goal
	add := func(number int, what, limit, got string, known, within bool) {
		if !known {
			got = "-"
		}
		out = append(out, goal{number, what, limit, got, known, known && within})
	}
	atMost := func(number int, what string, got, limit time.Duration) {
		add(number, what, millis(limit), millis(got), got > 0, got <= limit)
	}
	share := func(number int, what string, got, limit float64) {
		add(number, what, fmt.Sprintf("%.3f", limit), fmt.Sprintf("%.3f", got), got > 0, got <= limit)
	}
	empty, large := find(results, 0, idle).Ours.GapMedian, find(results, goalMiB, idle).Ours.GapMedian
	atMost(1, "0 MiB: gap, median", empty, goalEmptyGap)
	add(2, "from 0 to 1024 MiB: growth of the gap", millis(goalGrowth), millis(large-empty), empty > 0 && large > 0, large-empty <= goalGrowth)
	share(2, "1024 MiB, 1gbit: gap, by the classic way's", gapRatio(find(results, goalMiB, slowLink)), goalIdleRatio)
	w := find(results, goalMiB, slowWriting)
	share(3, "the same, written to: gap, by the classic way's", gapRatio(w), goalWritingRatio)
	share(3, "the same: bytes sent, by memory", float64(w.Ours.Wire)/(goalMiB<<20), goalWire)
	r := find(results, goalMiB, reading)
	atMost(4, "1024 MiB, read: next gap, worst", r.Ours.StallWorst, goalStall)
	atMost(4, "the same: readers back, median", r.Ours.Back, goalBack)
	held, broken := 0, 0
	for _, r := range results {
		if r.Setting == limited {
			k, b := kept(r.Moves[oursName], r.Limit)
			held, broken = held+k, broken+b
		}
	}
	add(5, "limit of 200ms: kept", percent(goalKept), fmt.Sprintf("%d of %d", held, held+broken), held+broken > 0, float64(held) >= goalKept*float64(held+broken))
	c := find(results, 0, crowded)
	atMost(6, "20 more processes: gap, median", c.Ours.GapMedian, goalCrowdedGap)
	share(6, "the same: by the classic way's", gapRatio(c), goalCrowdedRatio)
	tail := find(results, 0, backToBack)
	gaps := stats.Column(completed(tail.Moves[oursName]), func(m Move) time.Duration { return m.Gap })
	share(7, fmt.Sprintf("%d moves: gap, p99 by the median", len(gaps)), float64(stats.Quantile(gaps, 0.99))/float64(max(1, stats.Median(gaps))), goalTail)
	peaks := stats.Column(completed(find(results, lowMemoryMiB, lowMemory).Moves[oursName]), func(m Move) float64 { return m.Peak })
	share(8, "low memory: the target's peak, by the container's", stats.Max(peaks), goalPeak)
	return out
}

// find returns an empty Result if there is none.
func find(results []Result, mib int, s Setting) Result {
	for _, r := range results {
		if r.MiB == mib && r.Setting == s {
			return r
		}
	}
	return Result{}
}

// gapRatio is ours by the classic way's; 0 if one of them has no figure.
func gapRatio(r Result) float64 {
	if r.Classic.GapMedian == 0 {
		return 0
	}
	return float64(r.Ours.GapMedian) / float64(r.Classic.GapMedian)
}

// writeGoals prints what was asked for, and what was got.
func writeGoals(w io.Writer, all []goal) error {
	fmt.Fprintln(w, "\nthe goals of a move")
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, g := range all {
		wanted, word := "wanted "+g.limit, "reached"
		switch {
		case g.limit == "":
			wanted, word = "no goal", ""
		case !g.known:
			word = "not measured"
		case !g.within:
			word = "NOT reached"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\n", g.number, g.what, g.got, wanted, word)
	}
	return t.Flush()
}
