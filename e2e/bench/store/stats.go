package main

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
)

// Figures are what one run of writes gave.
type Figures struct {
	Clients   int           `json:"clients"`
	PerSecond float64       `json:"writes_per_second"`
	P50       time.Duration `json:"p50_ns"`
	P99       time.Duration `json:"p99_ns"`
	Max       time.Duration `json:"max_ns"`
}

// figures makes them of the latencies of all writes that ended within took.
func figures(clients int, took time.Duration, latencies []time.Duration) Figures {
	if len(latencies) == 0 || took <= 0 {
		return Figures{Clients: clients}
	}
	return Figures{clients, float64(len(latencies)) / took.Seconds(), stats.Median(latencies), stats.Quantile(latencies, 0.99), stats.Max(latencies)}
}

// middle returns the run with the median rate.
func middle(runs []Figures) Figures {
	if len(runs) == 0 {
		return Figures{}
	}
	s := slices.Clone(runs)
	slices.SortFunc(s, func(a, b Figures) int {
		switch {
		case a.PerSecond < b.PerSecond:
			return -1
		case a.PerSecond > b.PerSecond:
			return 1
		}
		return 0
	})
	return s[len(s)/2]
}
