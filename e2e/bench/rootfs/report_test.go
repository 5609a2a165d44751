package main

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func TestTargets(t *testing.T) {
	ms := func(n int, wire uint64) figure {
		d := time.Duration(n) * time.Millisecond
		return figure{took: d, durable: 2 * d, wire: wire}
	}
	for _, c := range []struct {
		r      result
		missed []string
	}{
		{result{name: "cold", kind: coldUncapped, runs: []pair{{ms(100, 1), ms(151, 1)}}}, nil},
		{result{name: "cold", kind: coldUncapped, runs: []pair{{ms(100, 1), ms(149, 1)}}, peak: memory + 1}, []string{"memory", "1.5 x"}},
		{result{name: "capped", kind: coldCapped, runs: []pair{{ms(101, 1), ms(100, 1)}}}, []string{"not slower"}},
		{result{name: "last", kind: lastRound, runs: []pair{{ms(15, 1), ms(301, 1)}}}, nil},
		{result{name: "last", kind: lastRound, runs: []pair{{ms(16, 1), ms(300, 1)}}}, []string{"<= 15ms", "20 x"}},
		{result{name: "delta", kind: delta, runs: []pair{{ms(2, 9), ms(3, 10)}}}, nil},
		{result{name: "delta", kind: delta, runs: []pair{{ms(3, 10), ms(3, 10)}}}, []string{"fewer bytes", "less time"}},
		// The median: one run in which the machine did something else decides nothing.
		{result{name: "delta", kind: delta, runs: []pair{{ms(900, 99), ms(3, 10)}, {ms(2, 9), ms(3, 10)}, {ms(2, 9), ms(3, 10)}}}, nil},
	} {
		var out bytes.Buffer
		write(&out, []result{c.r})
		if got := strings.Count(out.String(), "MISSED"); got != len(c.missed) {
			t.Errorf("%s: %d missed, want %q:\n%s", c.r.name, got, c.missed, &out)
		}
		for _, what := range c.missed {
			if !strings.Contains(out.String(), what) {
				t.Errorf("%s: nothing about %q:\n%s", c.r.name, what, &out)
			}
		}
	}
}
