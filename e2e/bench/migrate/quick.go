package main

import (
	"fmt"
	"time"
)

// The settings of the quick plan: what real guests pay for.
var (
	manyProcesses = Setting{Processes: 60}
	stockGuest    = Setting{Workload: systemdWorkload}
	database      = Setting{Workload: postgresWorkload}
	inTmpfs       = Setting{Workload: tmpfsWorkload}
	inSystemV     = Setting{Workload: systemVWorkload}
	heavyWriter   = Setting{Rate: "400mbit", Dirty: 100} // of heavyMiB: twice the link's 47.7 MiB/s
)

const (
	heavyMiB = 96
	// downtimeGoal is the default of the masters' --migration-downtime.
	downtimeGoal = 500 * time.Millisecond
)

// oursOnly is a part without another way.
func oursOnly(s Setting, mib, runs int) part {
	return part{Setting: s, mib: mib, runs: map[string]int{oursName: runs}}
}

// quickParts has at most so many moves in a part. The idle Redis has more than the others, since three goals depend on it.
func quickParts(most int) []part {
	n := min(5, most)
	empty, crowd := oursOnly(idle, 0, min(9, most)), oursOnly(manyProcesses, 0, n)
	empty.runs[classicName], crowd.runs[classicName] = n, n
	return []part{crowd, empty, oursOnly(stockGuest, 0, n), oursOnly(database, 0, n),
		oursOnly(idle, goalMiB, n), oursOnly(inTmpfs, 0, n), oursOnly(inSystemV, 0, n), oursOnly(heavyWriter, heavyMiB, n)}
}

// quickGoals are ratios to a baseline of the same run, or to the downtime goal. Pure.
func quickGoals(results []Result) []goal {
	var out []goal
	add := func(what string, got, base time.Duration, limit float64) {
		g := goal{number: len(out) + 1, what: what, limit: fmt.Sprintf("%.2f", limit), got: "-", known: got > 0 && base > 0}
		if g.known {
			share := float64(got) / float64(base)
			g.got, g.within = fmt.Sprintf("%.3f (%s by %s)", share, millis(got), millis(base)), share <= limit
		}
		out = append(out, g)
	}
	gap := func(mib int, s Setting) time.Duration { return find(results, mib, s).Ours.GapMedian }
	add("idle Redis, by runc + rsync", gap(0, idle), find(results, 0, idle).Classic.GapMedian, 0.10)
	add("60 more processes, by runc + rsync", gap(0, manyProcesses), find(results, 0, manyProcesses).Classic.GapMedian, 0.30)
	add("stock systemd guest, by the idle Redis", gap(0, stockGuest), gap(0, idle), 3)
	add("systemd and pgbench -c 4, by the idle Redis", gap(0, database), gap(0, idle), 5.5)
	add("1 GiB in a tmpfs, by 1 GiB of private memory", gap(0, inTmpfs), gap(goalMiB, idle), 1.5)
	add("1 GiB of System V, by 1 GiB of private memory", gap(0, inSystemV), gap(goalMiB, idle), 1.5)
	add("writing twice what the link carries: worst gap, by the goal", find(results, heavyMiB, heavyWriter).Ours.GapWorst, downtimeGoal, 2)
	return out
}
