package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
)

// goalForeseen is the share of moves that are to take between half and 1.5 times their estimate.
const goalForeseen = 0.9

// estimateParts has five kinds of guests with 2 * runs moves each, in a cluster that knows nothing at first. Unlike guests follow each other.
func estimateParts(runs int) (out []part) {
	add := func(s Setting, mib, runs int) {
		s.BackToBack, s.Lean = true, true
		out = append(out, oursOnly(s, mib, runs))
	}
	add(idle, 0, runs)
	add(stockGuest, 0, 2*runs)
	add(Setting{Workload: tmpfsWorkload, SharedMiB: 128}, 0, runs)
	add(manyProcesses, 0, runs)
	add(idle, 64, runs)
	add(database, 0, 2*runs)
	add(Setting{Workload: systemVWorkload, SharedMiB: 128}, 0, runs)
	add(crowded, 0, runs)
	return out
}

func expected(m Move) time.Duration  { return m.Expected }
func predicted(m Move) time.Duration { return m.Predicted }

// foreseen counts the moves that took between half and 1.5 times an estimate. A failed one did not.
func foreseen(moves []Move, estimate func(Move) time.Duration) (n int) {
	for _, m := range completed(moves) {
		if e := estimate(m); 2*m.Frozen >= e && 2*m.Frozen <= 3*e {
			n++
		}
	}
	return n
}

// estimateGoals judges both estimates of each move. Pure.
func estimateGoals(results []Result) []goal {
	var moves []Move
	for _, r := range results {
		moves = append(moves, r.Moves[oursName]...)
	}
	judge := func(number int, what string, estimate func(Move) time.Duration) goal {
		n, all := foreseen(moves, estimate), len(moves)
		return goal{number, what, percent(goalForeseen), fmt.Sprintf("%d of %d", n, all), all > 0, all > 0 && float64(n) >= goalForeseen*float64(all)}
	}
	return []goal{judge(1, "downtime of 0.5 to 1.5 times the source's estimate", expected), judge(2, "the same for the masters', which --dry-run prints", predicted)}
}

// writeEstimates prints how each guest's downtimes compare with the source's estimates.
func writeEstimates(w io.Writer, results []Result) error {
	fmt.Fprintln(w, "\ndowntime, by the source's estimate")
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(t, "guest\tdowntime, median\tfirst move\tmedian\thighest\t0.5 to 1.5\t\n")
	for _, r := range results {
		moves := r.Moves[oursName]
		ratios := stats.Column(completed(moves), func(m Move) float64 { return float64(m.Frozen) / float64(m.Expected) })
		if len(ratios) > 0 {
			first := ratios[0]
			fmt.Fprintf(t, "%s\t%s\t%.2f\t%.2f\t%.2f\t%d of %d\t\n", name(r.MiB, r.Setting), millis(r.Ours.Frozen),
				first, stats.Median(ratios), stats.Max(ratios), foreseen(moves, expected), len(moves))
		}
	}
	return t.Flush()
}
