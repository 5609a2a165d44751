package redisprobe

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestThroughputBack(t *testing.T) {
	start := time.Unix(1000, 0)
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	for _, tc := range []struct {
		name           string
		replies        []float64
		begun, resumed int
		want           time.Duration
		settled        float64
		back           bool
	}{
		{"at once", []float64{100, 90, 110, 0, 0, 95, 100}, 300, 480, 120 * time.Millisecond, 1, true},
		{"slowly", []float64{100, 90, 110, 0, 0, 50, 80, 89, 90, 100, 100, 100}, 300, 500, 400 * time.Millisecond, 1, true},
		{"an interval that it was away for a part of does not count", []float64{100, 100, 95, 40, 100}, 200, 210, 290 * time.Millisecond, 1, true},
		{"nearly is not enough", []float64{100, 100, 0, 60, 71, 72, 80, 80, 80}, 200, 300, 600 * time.Millisecond, 0.8, false},
		{"never", []float64{100, 100, 0, 30, 70, 70, 70}, 200, 300, 400 * time.Millisecond, 0.7, false},
		{"nothing before", []float64{100, 100}, 50, 60, 140 * time.Millisecond, 0, false},
		{"resumed after the end", []float64{100}, 100, 500, 0, 0, false},
	} {
		var all Throughput
		for i, n := range tc.replies {
			all = append(all, Interval{at(100 * (i + 1)), n})
		}
		got, settled, back := all.Back(at(tc.begun), at(tc.resumed), 0.9)
		if got != tc.want || settled != tc.settled || back != tc.back {
			t.Errorf("%s: %v, %v, %v; want %v, %v, %v", tc.name, got, settled, back, tc.want, tc.settled, tc.back)
		}
	}
}

func TestReadThroughput(t *testing.T) {
	said := "GET fill:__rand_int__: rps=0.0 (overall: -nan) avg_msec=-nan (overall: -nan)\r     \rGET fill:__rand_int__: rps=91342.6 (overall: 91342.6) avg_msec=0.1 (overall: 0.1)\r"
	now := time.Unix(1000, 0)
	got := readThroughput(strings.NewReader(said), func() time.Time { now = now.Add(time.Second); return now })
	if want := (Throughput{{time.Unix(1001, 0), 0}, {time.Unix(1002, 0), 91342.6}}); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestLongestAfter(t *testing.T) {
	at := func(ms int) time.Time { return time.Unix(1000, 0).Add(time.Duration(ms) * time.Millisecond) }
	s := Summary{Gaps: []Gap{{MS: 200, At: at(100)}, {MS: 50, At: at(20)}, {MS: 40, At: at(300)}, {MS: 10, At: at(400)}}}
	if got := s.LongestAfter(s.Resumed()); got != 40*time.Millisecond {
		t.Errorf("after the longest gap the longest one took %v, want 40ms", got)
	}
	if got := s.LongestAfter(at(500)); got != 0 {
		t.Errorf("%v after the end", got)
	}
}
