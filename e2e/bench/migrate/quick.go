package main

import (
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
)

// The settings of the quick plan: what real guests pay for.
var (
	manyProcesses = Setting{Processes: 60}
	database      = Setting{Workload: postgresWorkload}
	inTmpfs       = Setting{Workload: tmpfsWorkload}
	inSystemV     = Setting{Workload: systemVWorkload}
	backToBack    = Setting{BackToBack: true, Workload: bareWorkload}
	lowMemory     = Setting{LowMemory: true}
)

const (
	tailMoves    = 200
	lowMemoryMiB = 400
)

// quickParts has at most so many moves in a part, and 20 times as many for the tail.
func quickParts(most int) []part {
	ours := func(s Setting, mib, runs int) part {
		return part{Setting: s, mib: mib, runs: map[string]int{oursName: min(runs, most)}}
	}
	crowd, tail := ours(manyProcesses, 0, 5), ours(backToBack, 0, 0)
	crowd.runs[classicName], tail.runs[oursName] = min(3, most), min(tailMoves, 20*most)
	return []part{crowd, ours(database, 0, 3), ours(idle, goalMiB, 3), ours(inTmpfs, 0, 3), ours(inSystemV, 0, 3), tail, ours(lowMemory, lowMemoryMiB, 1)}
}

// quickGoals are all ratios to a baseline of the same run. Pure.
func quickGoals(results []Result) []goal {
	var out []goal
	add := func(what string, got, base, limit float64) {
		g := goal{number: len(out) + 1, what: what, limit: fmt.Sprintf("%.2f", limit), got: ratio(got, base), known: got > 0 && base > 0}
		g.within = g.known && got <= limit*base
		out = append(out, g)
	}
	gap := func(mib int, s Setting) float64 { return float64(find(results, mib, s).Ours.GapMedian) }
	moves := func(mib int, s Setting) []Move { return completed(find(results, mib, s).Moves[oursName]) }
	add("60 more processes: gap, by that of runc + rsync", gap(0, manyProcesses), float64(find(results, 0, manyProcesses).Classic.GapMedian), 0.25)
	add("systemd and PostgreSQL: gap, by CRIU's own time", gap(0, database), float64(find(results, 0, database).Ours.CRIU), 1.25)
	add("1024 MiB in a tmpfs: gap, by that of private memory", gap(0, inTmpfs), gap(goalMiB, idle), 2)
	add("1024 MiB of System V: gap, by that of private memory", gap(0, inSystemV), gap(goalMiB, idle), 2)
	gaps := stats.Column(moves(0, backToBack), func(m Move) time.Duration { return m.Gap })
	add(fmt.Sprintf("%d moves: gap, p99 by the median", len(gaps)), float64(stats.Quantile(gaps, 0.99)), float64(stats.Median(gaps)), 2.5)
	add("low memory: the target's peak, by the container's", stats.Max(stats.Column(moves(lowMemoryMiB, lowMemory), func(m Move) float64 { return m.Peak })), 1, 1.25)
	return out
}
