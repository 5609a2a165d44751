package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
)

const (
	oursName  = "vzcluster"
	rsyncName = "rsync"
)

// kind says which targets a case has.
type kind int

const (
	coldUncapped kind = iota
	coldCapped
	lastRound
	delta
)

// Targets.
const (
	coldSpeed     = 1.5 // times rsync's
	cappedSpeed   = 1
	lastRoundTime = 15 * time.Millisecond
	lastRoundGain = 20 // times faster than rsync's second pass
	memory        = 200 << 20
)

// pair is one run of both ways.
type pair struct{ ours, rsync figure }

func (p *pair) set(way string, f figure) {
	if way == oursName {
		p.ours = f
	} else {
		p.rsync = f
	}
}

// result is a case.
type result struct {
	name string
	kind kind
	runs []pair
	peak uint64 // memory of the worse end of ours
}

// median of what f takes from each run.
func median[T stats.Number](runs []pair, f func(pair) T) T {
	return stats.Median(stats.Column(runs, f))
}

// promise is one target of a case.
type promise struct {
	what string
	kept bool
}

// speed is how many times faster ours was, of what counts in this case.
func (r result) speed() float64 {
	return median(r.runs, func(p pair) float64 {
		if r.kind == lastRound {
			return p.rsync.took.Seconds() / p.ours.took.Seconds()
		}
		return p.rsync.durable.Seconds() / p.ours.durable.Seconds()
	})
}

func (r result) targets() []promise {
	speed := r.speed()
	all := []promise{{fmt.Sprintf("memory of either end <= %d MiB", memory>>20), r.peak <= memory}}
	switch r.kind {
	case coldUncapped:
		return append(all, promise{fmt.Sprintf(">= %.1f x rsync's speed", coldSpeed), speed >= coldSpeed})
	case coldCapped:
		return append(all, promise{"not slower than rsync", speed >= cappedSpeed})
	case lastRound:
		return append(all,
			promise{fmt.Sprintf("last round <= %v", lastRoundTime), median(r.runs, func(p pair) time.Duration { return p.ours.took }) <= lastRoundTime},
			promise{fmt.Sprintf(">= %d x faster than rsync's second pass", lastRoundGain), speed >= lastRoundGain})
	}
	return append(all,
		promise{"fewer bytes than rsync", median(r.runs, func(p pair) float64 { return float64(p.ours.wire) / float64(p.rsync.wire) }) < 1},
		promise{"less time than rsync", speed > 1})
}

// write prints the table, and then each target.
func write(to io.Writer, all []result) {
	t := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "\nCASE\tRUNS\tRSYNC\t+ SYNC\tOURS\t+ SYNC\tSPEED\tRSYNC\tOURS\tCPU\tRSYNC\tOURS\tPEAK")
	for _, r := range all {
		took := func(f func(pair) time.Duration) string {
			return fmt.Sprintf("%.1f ms", median(r.runs, f).Seconds()*1000)
		}
		sent := func(f func(pair) uint64) string { return fmt.Sprintf("%.2f MiB", float64(median(r.runs, f))/(1<<20)) }
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\tx %.2f\t%s\t%s\tx %.2f\t%s\t%s\t%d MiB\n", r.name, len(r.runs),
			took(func(p pair) time.Duration { return p.rsync.took }), took(func(p pair) time.Duration { return p.rsync.durable }),
			took(func(p pair) time.Duration { return p.ours.took }), took(func(p pair) time.Duration { return p.ours.durable }), r.speed(),
			took(func(p pair) time.Duration { return p.rsync.cpu }), took(func(p pair) time.Duration { return p.ours.cpu }),
			median(r.runs, func(p pair) float64 { return p.rsync.cpu.Seconds() / max(p.ours.cpu.Seconds(), 1e-3) }),
			sent(func(p pair) uint64 { return p.rsync.wire }), sent(func(p pair) uint64 { return p.ours.wire }), r.peak>>20)
	}
	t.Flush()
	fmt.Fprintln(to)
	for _, r := range all {
		for _, p := range r.targets() {
			verdict := "reached"
			if !p.kept {
				verdict = "MISSED"
			}
			fmt.Fprintf(to, "%-8s %s: %s\n", verdict, r.name, p.what)
		}
	}
}
