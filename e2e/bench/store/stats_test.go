package main

import (
	"testing"
	"time"
)

func TestFigures(t *testing.T) {
	f := figures(2, 2*time.Second, []time.Duration{3, 1, 2, 4})
	if f.PerSecond != 2 || f.P50 != 2 || f.P99 != 4 || f.Max != 4 || f.Clients != 2 {
		t.Errorf("got %+v", f)
	}
	if f := figures(1, time.Second, nil); f.PerSecond != 0 || f.P50 != 0 {
		t.Errorf("of no writes: %+v", f)
	}
}

func TestMiddle(t *testing.T) {
	runs := []Figures{{PerSecond: 3}, {PerSecond: 1}, {PerSecond: 2}}
	if got := middle(runs); got.PerSecond != 2 {
		t.Errorf("got %v", got.PerSecond)
	}
	if runs[0].PerSecond != 3 {
		t.Error("the order of the runs has changed")
	}
}

func TestParseClients(t *testing.T) {
	if got, err := parseClients("1, 64"); err != nil || len(got) != 2 || got[1] != 64 {
		t.Errorf("got %v, %v", got, err)
	}
	for _, bad := range []string{"", "0", "x", "1,,2", "101"} {
		if _, err := parseClients(bad); err == nil {
			t.Errorf("%q: no error", bad)
		}
	}
}
