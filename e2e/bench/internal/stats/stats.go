// Package stats has the statistics that all benchmarks share. Inputs are not modified; the result for no values is 0.
package stats

import (
	"math"
	"slices"
)

// Number is a measured value.
type Number interface{ ~int64 | ~uint64 | ~float64 }

// Median is the middle value, or the mean of the two in the middle.
func Median[T Number](values []T) T {
	if len(values) == 0 {
		return 0
	}
	s, i := slices.Sorted(slices.Values(values)), len(values)/2
	if len(s)%2 == 1 {
		return s[i]
	}
	return s[i-1] + (s[i]-s[i-1])/2
}

// Quantile is the smallest value that at least the share q of the values does not exceed (nearest rank).
func Quantile[T Number](values []T, q float64) T {
	if len(values) == 0 {
		return 0
	}
	rank := int(math.Ceil(q*float64(len(values)) - 1e-6))
	return slices.Sorted(slices.Values(values))[min(max(rank, 1), len(values))-1]
}

// Max is the largest value.
func Max[T Number](values []T) T {
	if len(values) == 0 {
		return 0
	}
	return slices.Max(values)
}

// Column takes one value from each run.
func Column[R any, T Number](runs []R, value func(R) T) []T {
	out := make([]T, len(runs))
	for i, r := range runs {
		out[i] = value(r)
	}
	return out
}
