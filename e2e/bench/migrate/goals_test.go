package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestGoals(t *testing.T) {
	result := func(mib int, s Setting, ours, classic time.Duration) Result {
		return Result{MiB: mib, Setting: s, Ours: Summary{GapMedian: ours, Wire: 2 << 30, StallWorst: 50 * ms, Back: 2 * time.Second}, Classic: Summary{GapMedian: classic}}
	}
	withLimit := func(mib int, frozen ...time.Duration) Result {
		r := Result{MiB: mib, Setting: limited, Moves: map[string][]Move{oursName: {{Refused: true}}}}
		for _, f := range frozen {
			r.Moves[oursName] = append(r.Moves[oursName], Move{Frozen: f})
		}
		return r
	}
	few := []time.Duration{200 * ms, 201 * ms}
	for _, tc := range []struct {
		name    string
		results []Result
		want    string // by goal: reached, missed, or not measured
	}{
		{"nothing", nil, "1? 2? 2? 3? 3? 4? 4? 5? 6? 6?"},
		{"all just reached", []Result{
			result(0, idle, 60*ms, 0), result(1024, idle, 180*ms, 0), result(1024, slowLink, 100*ms, 800*ms), result(1024, slowWriting, 100*ms, 500*ms),
			result(1024, reading, ms, 0), withLimit(0, append(make([]time.Duration, 8), few...)...), result(0, crowded, 250*ms, 500*ms),
		}, "1+ 2+ 2+ 3+ 3+ 4+ 4+ 5+ 6+ 6+"},
		{"all missed", []Result{
			result(0, idle, 61*ms, 0), result(1024, idle, 182*ms, 0), result(1024, slowLink, 101*ms, 800*ms),
			{MiB: 1024, Setting: slowWriting, Ours: Summary{GapMedian: 101 * ms, Wire: 2<<30 + 1}, Classic: Summary{GapMedian: 500 * ms}},
			{MiB: 1024, Setting: reading, Ours: Summary{StallWorst: 51 * ms, Back: 2001 * ms}}, withLimit(0, make([]time.Duration, 8)...), withLimit(1024, few...),
			withLimit(1024, few...), result(0, crowded, 251*ms, 500*ms),
		}, "1- 2- 2- 3- 3- 4- 4- 5- 6- 6-"},
		{"no classic way, and other sizes", []Result{result(64, idle, ms, ms), result(1024, slowLink, ms, 0), result(0, crowded, ms, 0)}, "1? 2? 2? 3? 3? 4? 4? 5? 6+ 6?"},
	} {
		var got []string
		for _, g := range goals(tc.results) {
			sign := map[bool]string{true: "+", false: "-"}[g.within]
			if !g.known {
				sign = "?"
			}
			got = append(got, string(rune('0'+g.number))+sign)
		}
		if got := strings.Join(got, " "); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

// The goals' parts are in every plan, with more than one of our moves, and the classic way where it is compared with.
func TestPlansHaveTheGoals(t *testing.T) {
	for _, plan := range planNames {
		parts, err := planned(plan, allSizes, 10, wayNames)
		if err != nil {
			t.Fatal(err)
		}
		var results []Result
		for _, p := range parts {
			r := Result{MiB: p.mib, Setting: p.Setting, Moves: map[string][]Move{oursName: make([]Move, p.runs[oursName])}}
			if p.runs[oursName] > 1 {
				r.Ours = Summary{GapMedian: ms, Wire: 1, StallWorst: ms, Back: ms}
			}
			if p.runs[classicName] > 0 {
				r.Classic.GapMedian = ms
			}
			results = append(results, r)
		}
		for _, g := range goals(results) {
			if !g.known {
				t.Errorf("%s: goal %d is not measured: %s", plan, g.number, g.what)
			}
		}
	}
	if _, err := planned(planFull, []int{7}, 10, wayNames); err == nil {
		t.Error("a plan of nothing is made")
	}
}

func TestQuickGoals(t *testing.T) {
	tail := append(slices.Repeat([]Move{{Gap: 40 * ms}}, 197), Move{Gap: 100 * ms}, Move{Gap: time.Second}, Move{Gap: time.Second})
	results := []Result{
		{Setting: manyProcesses, Ours: Summary{GapMedian: 250 * ms}, Classic: Summary{GapMedian: time.Second}},
		{Setting: database, Ours: Summary{GapMedian: 126 * ms, CRIU: 100 * ms}},
		{Setting: inTmpfs, Ours: Summary{GapMedian: 121 * ms}},
		{MiB: goalMiB, Ours: Summary{GapMedian: 60 * ms}},
		{Setting: backToBack, Moves: map[string][]Move{oursName: tail}},
		{MiB: lowMemoryMiB, Setting: lowMemory, Moves: map[string][]Move{oursName: {{Peak: 1.3}, {Peak: 9, Err: "failed"}}}},
	}
	var got []string
	for _, g := range quickGoals(results) {
		got = append(got, fmt.Sprint(g.got, " ", g.within))
	}
	if want := []string{"0.25 true", "1.26 false", "2.02 false", "- false", "2.50 true", "1.30 false"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
