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
	tail := func(p99 time.Duration) Result {
		moves := append(slices.Repeat([]Move{{Gap: 40 * ms}}, 197), Move{Gap: p99}, Move{Gap: time.Second}, Move{Gap: time.Second})
		return Result{Setting: backToBack, Moves: map[string][]Move{oursName: moves}}
	}
	peak := func(share float64) Result {
		return Result{MiB: lowMemoryMiB, Setting: lowMemory, Moves: map[string][]Move{oursName: {{Peak: share}, {Peak: 9, Err: "failed"}}}}
	}
	few := []time.Duration{200 * ms, 201 * ms}
	for _, tc := range []struct {
		name    string
		results []Result
		want    string // by goal: reached, missed, or not measured
	}{
		{"nothing", nil, "1? 2? 2? 3? 3? 4? 4? 5? 6? 6? 7? 8?"},
		{"all just reached", []Result{
			result(0, idle, 60*ms, 0), result(1024, idle, 180*ms, 0), result(1024, slowLink, 100*ms, 800*ms), result(1024, slowWriting, 100*ms, 500*ms),
			result(1024, reading, ms, 0), withLimit(0, append(make([]time.Duration, 8), few...)...), result(0, crowded, 250*ms, 500*ms),
			tail(100 * ms), peak(1.25),
		}, "1+ 2+ 2+ 3+ 3+ 4+ 4+ 5+ 6+ 6+ 7+ 8+"},
		{"all missed", []Result{
			result(0, idle, 61*ms, 0), result(1024, idle, 182*ms, 0), result(1024, slowLink, 101*ms, 800*ms),
			{MiB: 1024, Setting: slowWriting, Ours: Summary{GapMedian: 101 * ms, Wire: 2<<30 + 1}, Classic: Summary{GapMedian: 500 * ms}},
			{MiB: 1024, Setting: reading, Ours: Summary{StallWorst: 51 * ms, Back: 2001 * ms}}, withLimit(0, make([]time.Duration, 8)...), withLimit(1024, few...),
			withLimit(1024, few...), result(0, crowded, 251*ms, 500*ms),
			tail(101 * ms), peak(1.3),
		}, "1- 2- 2- 3- 3- 4- 4- 5- 6- 6- 7- 8-"},
		{"no classic way, and other sizes", []Result{result(64, idle, ms, ms), result(1024, slowLink, ms, 0), result(0, crowded, ms, 0)}, "1? 2? 2? 3? 3? 4? 4? 5? 6+ 6? 7? 8?"},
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
	for _, plan := range []string{planShort, planFull} {
		parts, err := planned(plan, allSizes, 10, wayNames)
		if err != nil {
			t.Fatal(err)
		}
		var results []Result
		for _, p := range parts {
			r := Result{MiB: p.mib, Setting: p.Setting, Moves: map[string][]Move{oursName: slices.Repeat([]Move{{Gap: ms, Peak: 1}}, p.runs[oursName])}}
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
	gaps := []time.Duration{151, 50, 30, 50, 41, 50, 75, 50, 176, 50, 60, 50, 126, 50, 55, 1, 1, 60, 90, 0, 500, 50, 61}
	var results []Result
	for i, p := range quickParts(10) {
		r := Result{MiB: p.mib, Setting: p.Setting, Ours: Summary{GapMedian: gaps[i] * ms, GapWorst: 2 * gaps[i] * ms}}
		r.Moves = map[string][]Move{oursName: slices.Repeat([]Move{{Gap: gaps[i] * ms}}, p.runs[oursName])}
		if p.runs[classicName] >= 5 {
			r.Classic.GapMedian = 500 * ms
		}
		results = append(results, r)
	}
	var got []string
	for _, g := range quickGoals(results) {
		got = append(got, fmt.Sprint(strings.Fields(g.got)[0], " ", g.within))
	}
	if want := []string{"0.600 true", "0.820 false", "1.500 true", "3.520 false", "1.100 false", "1.200 true", "2.520 false",
		"0.100 true", "0.302 false", "1.500 true", "- false", "2.000 true", "1.220 false"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	for _, i := range []int{5, 7} { // the machine is slow around the 1,000 sleepers
		results[i].Moves[oursName] = []Move{{Gap: 100 * ms}}
	}
	if all := quickGoals(results); !strings.HasPrefix(all[2].got, "0.750") || !strings.HasPrefix(all[0].got, "0.600") {
		t.Errorf("not by the nearest baseline: %+v", all[:3])
	}
	var table strings.Builder
	if err := writeGoals(&table, quickGoals(results)[4:5]); err != nil || !strings.Contains(table.String(), "no goal") || strings.Contains(table.String(), "reached") {
		t.Errorf("a row without a goal: %s %v", &table, err)
	}
}

func TestEstimateGoals(t *testing.T) {
	var results []Result
	for _, p := range estimateParts(10) {
		moves := slices.Repeat([]Move{{Frozen: 150 * ms, Expected: 100 * ms, Predicted: 300 * ms}}, p.runs[oursName])
		moves[0].Err, moves[1].Predicted, moves[2].Predicted = "failed", 99*ms, 301*ms
		results = append(results, Result{Moves: map[string][]Move{oursName: moves}})
	}
	if g := estimateGoals(results); g[0].got != "92 of 100" || !g[0].within || g[1].got != "76 of 100" || g[1].within {
		t.Errorf("%+v", g)
	}
}
