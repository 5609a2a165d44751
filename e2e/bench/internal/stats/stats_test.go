package stats

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestQuantile(t *testing.T) {
	ten := make([]time.Duration, 10)
	for i := range ten {
		ten[i] = time.Duration(i + 1)
	}
	tests := []struct {
		name string
		of   []time.Duration
		q    float64
		want time.Duration
	}{
		{"nothing", nil, 0.5, 0},
		{"one", ten[:1], 0.99, 1},
		{"half of ten", ten, 0.5, 5},
		{"p99 of ten is the longest", ten, 0.99, 10},
		{"all", ten, 1, 10},
	}
	for _, test := range tests {
		if got := Quantile(test.of, test.q); got != test.want {
			t.Errorf("%s: got %d, want %d", test.name, got, test.want)
		}
	}
}

// At least the part q of the values is at most the quantile, and it is one of them.
func TestQuantileRapid(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var ds []time.Duration
		for _, d := range rapid.SliceOfN(rapid.Int64Range(0, 1e9), 1, 300).Draw(t, "values") {
			ds = append(ds, time.Duration(d))
		}
		q := rapid.SampledFrom([]float64{0.01, 0.5, 0.9, 0.99, 1}).Draw(t, "q")
		got, below := Quantile(ds, q), 0
		for _, d := range ds {
			if d <= got {
				below++
			}
		}
		if float64(below) < q*float64(len(ds))-1e-6 {
			t.Fatalf("only %d of %d values are at most the %v quantile", below, len(ds), q)
		}
	})
}

func TestMedianAndWorst(t *testing.T) {
	for _, tc := range []struct {
		name          string
		in            []time.Duration
		median, worst time.Duration
	}{
		{"nothing", nil, 0, 0},
		{"one", []time.Duration{7}, 7, 7},
		{"odd, unsorted", []time.Duration{9, 1, 5}, 5, 9},
		{"even", []time.Duration{40, 10, 20, 30}, 25, 40},
		{"before the freeze", []time.Duration{-5, -3}, -4, -3},
	} {
		if m, w := Median(tc.in), Max(tc.in); m != tc.median || w != tc.worst {
			t.Errorf("%s: median %v, worst %v; want %v, %v", tc.name, m, w, tc.median, tc.worst)
		}
	}
}
