package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// runner runs suites side by side.
type runner struct {
	*project
	out    io.Writer
	cores  int
	root   bool
	strict bool      // a skipped test is a failure
	args   []string  // for the tests
	until  time.Time // when all must be over; zero: no limit
	stream bool      // show the output as it comes

	mu     sync.Mutex
	setups map[string]func() error // by need; each runs once
	builds map[string]string       // of each program that a need has built, by its path
}

// longestFirst orders suites so that the cores stay busy. Those that share the machine with few or none come last.
func longestFirst(suites []*suite) []*suite {
	stage := map[load]int{emulates: 1, alone: 2}
	slices.SortStableFunc(suites, func(a, b *suite) int {
		return cmp.Or(cmp.Compare(stage[a.Load], stage[b.Load]), cmp.Compare(b.Minutes, a.Minutes))
	})
	return suites
}

// fits tells whether a suite may start beside those that run. One that waits counts as half a core.
func fits(s *suite, running []*suite, cores int) bool {
	halves := map[load]int{waits: 1, computes: 2, emulates: 2}
	used := halves[s.Load]
	for _, o := range running {
		oneLab := s.Load != emulates && slices.ContainsFunc(s.dirs, func(dir string) bool { return slices.Contains(o.dirs, dir) }) // labs have fixed names
		if oneLab || s.Load == alone || o.Load == alone || (s.Load == emulates) != (o.Load == emulates) {
			return false
		}
		used += halves[o.Load]
	}
	return used <= 2*cores
}

// timely tells whether a suite is likely to end in time.
func (r *runner) timely(s *suite) bool {
	minutes := 1.25*s.Minutes + r.setupMinutes(s)
	return r.until.IsZero() || time.Now().Add(time.Duration(minutes*float64(time.Minute))).Before(r.until)
}

// runAll starts each suite of the queue as soon as it fits.
func (r *runner) runAll(ctx context.Context, queue []*suite) error {
	if err := os.MkdirAll(logDir, 0o755); err != nil {
		return err
	}
	limited := ctx
	if !r.until.IsZero() {
		var cancel context.CancelFunc
		limited, cancel = context.WithDeadline(ctx, r.until)
		defer cancel()
	}
	r.stream = len(queue) == 1 && r.until.IsZero()
	begin, ended := time.Now(), make(chan *outcome)
	var running []*suite
	var outcomes []*outcome
	for {
		for i := 0; i < len(queue) && limited.Err() == nil; i++ {
			if s := queue[i]; r.timely(s) && fits(s, running, r.cores) {
				running, queue, i = append(running, s), slices.Delete(queue, i, i+1), i-1
				go func() { ended <- r.run(ctx, limited, s) }()
			}
		}
		if len(running) == 0 {
			break
		}
		o := <-ended
		running = slices.DeleteFunc(running, func(s *suite) bool { return s == o.suite })
		if o.result == "" {
			queue = append(queue, o.suite)
			continue
		}
		outcomes = append(outcomes, o)
		r.conclude(o, time.Since(begin))
	}
	return errors.Join(r.summarize(outcomes, queue, time.Since(begin)), context.Cause(ctx))
}

// conclude prints and records how a suite has ended.
func (r *runner) conclude(o *outcome, elapsed time.Duration) {
	note := ""
	if why := r.unrecorded(o); why != "" {
		note = "  (not recorded: " + why + ")"
	} else if err := r.record(o.suite, o.row(r.hashes[o.suite])); err != nil {
		o.result = failed
		o.problems = append(o.problems, "its result cannot be recorded: "+err.Error())
	}
	fmt.Fprintf(r.out, "%5.1f min  %-8s %-20s %4.0f s, CPU %4.0f s, %d tests%s\n", elapsed.Minutes(), o.result, o.suite.Name, o.took.Seconds(), o.cpu.Seconds(), o.counts["pass"], note)
	if o.result != passed {
		fmt.Fprintf(r.out, "%s\nall its output: %s\n", strings.Join(o.problems, "\n"), logOf(o.suite))
	}
}

// unrecorded says why an outcome tells nothing about the code; empty if it does.
func (r *runner) unrecorded(o *outcome) string {
	switch {
	case len(r.args) > 0 || overridden():
		return "it ran with other settings than the list's"
	case !r.root:
		return "it ran without root"
	}
	if program := r.replaced(o.suite); program != "" {
		return program + " was built anew meanwhile"
	}
	now, err := openProject()
	if err != nil {
		return err.Error()
	}
	if same, err := now.choose([]string{o.suite.Name}); err != nil || now.hashes[same[0]] != r.hashes[o.suite] {
		return "its files have changed meanwhile"
	}
	return ""
}

// overriding are the variables that have the tests run other programs, or less than the list says.
var overriding = []string{"VZ_BIN", "VZ_DAEMONS", "VZ_CRIU", "VZCLUSTER_CRIU", "VZ_CRIU_PREFIX", "VZ_TEMPLATES", "FUZZTIME", "RAPID_CHECKS"}

func overridden() bool {
	choosesTests := func(flag string) bool {
		name, _, _ := strings.Cut(strings.TrimLeft(flag, "-"), "=")
		return slices.Contains([]string{"run", "skip", "short", "list", "exec", "overlay"}, strings.TrimPrefix(name, "test."))
	}
	return slices.ContainsFunc(overriding, func(name string) bool { return os.Getenv(name) != "" }) ||
		slices.ContainsFunc(strings.Fields(os.Getenv("GOFLAGS")), choosesTests)
}

func (r *runner) summarize(outcomes []*outcome, left []*suite, took time.Duration) error {
	var bad []string
	var times []timing
	counts := map[string]int{}
	for _, o := range outcomes {
		if o.result == failed || o.result == skipped && r.strict {
			bad = append(bad, o.suite.Name)
			counts["fail"] += max(o.counts["fail"], 1)
		}
		counts["pass"] += o.counts["pass"]
		counts["skip"] += o.counts["skip"]
		times = append(times, o.times...)
	}
	slices.SortFunc(times, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	for _, t := range times[:min(len(times), 10)] {
		fmt.Fprintf(r.out, "slowest: %4.0f s  %s\n", t.seconds, t.name)
	}
	for _, s := range left {
		fmt.Fprintf(r.out, "left out: %-20s %4g min  %s\n", s.Name, s.Minutes, r.why(s))
	}
	if len(outcomes) == 0 {
		fmt.Fprintln(r.out, "no further suite has run")
		return nil
	}
	fmt.Fprintf(r.out, "%d suites in %.1f minutes\n%d passed, %d failed, %d skipped\n", len(outcomes), took.Minutes(), counts["pass"], counts["fail"], counts["skip"])
	if len(bad) > 0 {
		return fmt.Errorf("these suites have not passed: %s", strings.Join(bad, ", "))
	}
	return nil
}
