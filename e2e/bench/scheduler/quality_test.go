package main

import (
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/bench/scheduler/referee"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

func eachCase(t *testing.T, f func(t *testing.T, stem, util string, hbal []referee.Move)) {
	files, err := filepath.Glob("testdata/*.data")
	if err != nil || len(files) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	for _, file := range files {
		stem, util := strings.TrimSuffix(file, ".data"), ""
		if strings.Contains(stem, "-dyn-") {
			util = stem + ".util"
		}
		t.Run(filepath.Base(stem), func(t *testing.T) {
			moves, err := hbalMoves(stem)
			if err != nil {
				t.Fatal(err)
			}
			f(t, stem, util, moves)
		})
	}
}

// The planner's profile, the referee and what hbal itself printed after each of its steps agree to hbal's last digit.
func TestScoreIsGanetis(t *testing.T) {
	eachCase(t, func(t *testing.T, stem, util string, moves []referee.Move) {
		v, err := judge(stem+".data", util, moves)
		if err != nil || v.ClaimError > 6e-9 {
			t.Errorf("the referee differs from hbal by %g, %v", v.ClaimError, err)
		}
		m, err := load(stem)
		if err != nil {
			t.Fatal(err)
		}
		at := map[string]scheduler.Container{}
		for _, c := range m.Snapshot().Containers {
			at[c.ID] = c
		}
		for _, mv := range moves {
			c := at[mv.Instance]
			c.Node = mv.To
			m.SetContainer(c)
			if got := m.Objective().Score(); math.Abs(got-mv.Score) > 6e-9 {
				t.Fatalf("%s to %s: score %.9f, hbal says %.8f", mv.Instance, mv.To, got, mv.Score)
			}
		}
	})
}

// Within hbal's budget no plan is worse than hbal's, and the referee finds nothing wrong with it.
func TestPlansAreFair(t *testing.T) {
	eachCase(t, func(t *testing.T, stem, util string, moves []referee.Move) {
		hbal, err := judge(stem+".data", util, moves)
		if err != nil {
			t.Fatal(err)
		}
		for name, o := range map[string]scheduler.Options{
			"budget": {MaxMoves: hbal.Moves, MaxBytes: uint64(hbal.MiB) << 20, Effort: 300_000},
			"repeat": {MaxMoves: hbal.Moves, MaxBytes: uint64(hbal.MiB) << 20}, // steps for several courses of cooling
			"greedy": {Effort: -1},
			"target": {Target: hbal.After + 1e-8, Effort: 300_000},
		} {
			m, err := load(stem)
			if err != nil {
				t.Fatal(err)
			}
			var plan []referee.Move
			for _, mv := range scheduler.Balance(m, o).Moves {
				plan = append(plan, referee.Move{Instance: mv.Container, To: mv.To, Score: mv.After.Score()})
			}
			v, err := fair(stem+".data", util, plan)
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if o.MaxMoves > 0 && (v.Moves > o.MaxMoves || v.MiB > hbal.MiB || v.After > hbal.After+1e-8) {
				t.Errorf("%s: score %.5f with %d moves, %d MiB; hbal %.5f with %d, %d", name, v.After, v.Moves, v.MiB, hbal.After, hbal.Moves, hbal.MiB)
			}
			if v.Stranded > 0 {
				t.Errorf("%s: %d instances stay on offline nodes", name, v.Stranded)
			}
		}
	})
}

// A referee that lets everything pass would be none.
func TestRefereeRefuses(t *testing.T) {
	const stem = "testdata/010-random-hom-static-s1000"
	for _, tc := range []struct{ instance, to, says string }{
		{"c00000", "nowhere", "no such node"},
		{"nobody", "n000", "no such instance"},
	} {
		if _, err := judge(stem+".data", "", []referee.Move{{Instance: tc.instance, To: tc.to}}); err == nil || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%s to %s: %v, want %q", tc.instance, tc.to, err, tc.says)
		}
	}
	// All onto one node: its memory or its vcpus must end it.
	tab, err := referee.Open(stem+".data", "")
	if err != nil {
		t.Fatal(err)
	}
	var plan []referee.Move
	for _, i := range tab.Instances() {
		if i.On != "n000" {
			plan = append(plan, referee.Move{Instance: i.Name, To: "n000", Score: math.NaN()})
		}
	}
	if _, err := tab.Play(plan); err == nil {
		t.Error("one node took everything")
	}
}
