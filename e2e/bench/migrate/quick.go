package main

import (
	"fmt"
	"slices"
	"time"
)

// The settings of the quick plan: what real guests pay for.
var (
	manyProcesses = Setting{Processes: 60}
	thousand      = Setting{Processes: 1000}
	waking        = Setting{Processes: 60, Wake: time.Second / 5}
	forking       = Setting{Workload: forkingWorkload}
	misfit        = Setting{Workload: misfitWorkload}
	stockGuest    = Setting{Workload: systemdWorkload}
	database      = Setting{Workload: postgresWorkload}
	inTmpfs       = Setting{Workload: tmpfsWorkload}
	inSystemV     = Setting{Workload: systemVWorkload}
	heavyWriter   = Setting{Rate: "400mbit", Dirty: 100} // of heavyMiB: twice the link's 47.7 MiB/s
)

// baseline is the row of whose gap the other guests' are given as multiples.
var baseline = idle

const (
	heavyMiB = 96
	// downtimeGoal is the default of the masters' --migration-downtime.
	downtimeGoal = 500 * time.Millisecond
)

// withTwins is a setting whose moves are ordered with --standby.
func withTwins(s Setting) Setting {
	s.Standby = true
	return s
}

// oursOnly is a part without another way.
func oursOnly(s Setting, mib, runs int) part {
	return part{Setting: s, mib: mib, runs: map[string]int{oursName: runs}}
}

// quickParts has at most so many moves in a part. The machine's speed drifts, so the baseline is measured again around each row that depends on it.
func quickParts(most int) []part {
	n, few := min(5, most), min(3, most)
	empty, crowd := oursOnly(baseline, 0, n), oursOnly(manyProcesses, 0, n)
	empty.runs[classicName], crowd.runs[classicName] = n, n
	parts := []part{crowd, empty}
	for _, s := range []Setting{idle, manyProcesses, thousand, waking, stockGuest, database} {
		parts = append(parts, oursOnly(withTwins(s), 0, n), oursOnly(baseline, 0, few))
	}
	return append(parts, oursOnly(withTwins(forking), 0, few), oursOnly(stockGuest, 0, few), oursOnly(database, 0, few), oursOnly(idle, goalMiB, few),
		oursOnly(inTmpfs, 0, few), oursOnly(inSystemV, 0, few), oursOnly(heavyWriter, heavyMiB, few), oursOnly(misfit, 0, n), oursOnly(withTwins(misfit), 0, n))
}

// baselineAround is the median gap of the baseline's moves just before and after a row.
func baselineAround(results []Result, s Setting) time.Duration {
	at := slices.IndexFunc(results, func(r Result) bool { return r.MiB == 0 && r.Setting == s })
	var moves []Move
	for i, r := range results {
		if at >= 0 && (i == at-1 || i == at+1) && r.MiB == 0 && r.Setting == baseline {
			moves = append(moves, r.Moves[oursName]...)
		}
	}
	return summarize(moves).GapMedian
}

// quickGoals are ratios to a baseline of the same run, or to the downtime goal. Pure.
func quickGoals(results []Result) []goal {
	var out []goal
	add := func(what string, got, base time.Duration, limit float64) {
		g := goal{number: len(out) + 1, what: what, got: "-", known: got > 0 && base > 0}
		if limit > 0 {
			g.limit = fmt.Sprintf("%.2f", limit)
		}
		if g.known {
			share := float64(got) / float64(base)
			g.got, g.within = fmt.Sprintf("%.3f (%s by %s)", share, millis(got), millis(base)), share <= limit
		}
		out = append(out, g)
	}
	gap := func(mib int, s Setting) time.Duration { return find(results, mib, s).Ours.GapMedian }
	for _, row := range []struct {
		what    string
		setting Setting
		limit   float64 // 0: there is no goal
	}{
		{"idle Redis", idle, 0.6},
		{"60 sleeping processes", manyProcesses, 0.8},
		{"1,000 sleeping processes", thousand, 1.5},
		{"60 processes that wake five times a second", waking, 3.5},
		{"a fork each second", forking, 0},
		{"stock systemd guest", stockGuest, 1.2},
		{"systemd and pgbench -c 4", database, 2.5},
	} {
		add(row.what+" with twins, by the idle Redis without", gap(0, withTwins(row.setting)), baselineAround(results, withTwins(row.setting)), row.limit)
	}
	add("idle Redis, by runc + rsync", gap(0, idle), find(results, 0, idle).Classic.GapMedian, 0.10)
	add("60 sleeping processes, by runc + rsync", gap(0, manyProcesses), find(results, 0, manyProcesses).Classic.GapMedian, 0.30)
	add("1 GiB in a tmpfs, by 1 GiB of private memory", gap(0, inTmpfs), gap(goalMiB, idle), 1.5)
	add("1 GiB of System V, by 1 GiB of private memory", gap(0, inSystemV), gap(goalMiB, idle), 1.5)
	add("writing twice what the link carries: worst gap, by the goal", find(results, heavyMiB, heavyWriter).Ours.GapWorst, downtimeGoal, 2)
	add("twins that never fit, by the same guest without", gap(0, withTwins(misfit)), gap(0, misfit), 1.2)
	return out
}
