// Package beside repeats a benchmark with this checkout's programs and with a release's, and compares their figures.
package beside

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// Options are from the command line.
type Options struct {
	Release string // empty: no comparison
	turns   uint
}

// Flags defines the flags.
func (o *Options) Flags() {
	flag.StringVar(&o.Release, "release", "", "measure the programs of this `COMMIT` too, and compare; run it at the top of the checkout")
	flag.UintVar(&o.turns, "turns", 2, "with -release: how many labs each side gets")
}

// Turn is one lab of one side. The zero value has this checkout's programs, and notes nothing.
type Turn struct {
	programs string
	note     func(row string, value float64)
	yield    func()
}

// Released tells whether it has the release's programs.
func (t Turn) Released() bool { return t.programs != "" }

// Yield lets the other side run up to its next Yield, so that a slow spell of the machine hits both. The lab must be idle, and have a name of its own.
func (t Turn) Yield() {
	if t.yield != nil {
		t.yield()
	}
}

// Up is [harness.Up] with the side's programs.
func (t Turn) Up(ctx context.Context, cfg lab.Config) (*harness.Cluster, error) {
	cfg.BinDir = t.programs
	c, err := harness.Up(ctx, cfg)
	if err != nil || t.programs == "" {
		return c, err
	}
	return c.WithCLI(t.programs), nil
}

// Note adds a sample to a row.
func (t Turn) Note(row string, value float64) {
	if t.note != nil {
		t.note(row, value)
	}
}

// Run calls measure for each turn, and prints the medians. Without a release it calls it once.
func (o Options) Run(ctx context.Context, measure func(Turn) error) error {
	if o.Release == "" {
		return measure(Turn{})
	}
	build := exec.CommandContext(ctx, "scripts/release.sh", o.Release)
	build.Stderr = os.Stderr
	dir, err := build.Output()
	if err != nil {
		return fmt.Errorf("the programs of %s: %w", o.Release, err)
	}
	sides := [2]struct {
		name, programs string
		samples        map[string][]float64
	}{{"this checkout", "", map[string][]float64{}}, {o.Release, filepath.Join(strings.TrimSpace(string(dir)), "bin"), map[string][]float64{}}}
	var rows []string
	work := func(i uint) func(yield func()) error {
		side := sides[i%2]
		return func(yield func()) error {
			fmt.Printf("== %s\n", side.name)
			note := func(row string, value float64) {
				if side.samples[row] = append(side.samples[row], value); !slices.Contains(rows, row) {
					rows = append(rows, row)
				}
			}
			if err := measure(Turn{side.programs, note, yield}); err != nil {
				return fmt.Errorf("%s: %w", side.name, err)
			}
			return nil
		}
	}
	for i := range o.turns {
		if err := alternate(work(i), work(i+1)); err != nil { // a drift favours neither
			return err
		}
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "\nmedians\t%s\t%s\tratio\tsamples\n", sides[0].name, sides[1].name)
	for _, row := range rows {
		ours, theirs := stats.Median(sides[0].samples[row]), stats.Median(sides[1].samples[row])
		fmt.Fprintf(out, "%s\t%.1f\t%.1f\t%.2f\t%d\n", row, ours, theirs, ours/theirs, len(sides[0].samples[row]))
	}
	return out.Flush()
}

// alternate runs one of the works at a time, and changes to the next whenever it yields or ends.
func alternate(works ...func(yield func()) error) (err error) {
	var queue []func() (struct{}, bool)
	for _, work := range works {
		resume, stop := iter.Pull(func(yield func(struct{}) bool) {
			failure := work(func() { yield(struct{}{}) })
			err = errors.Join(err, failure)
		})
		defer stop()
		queue = append(queue, resume)
	}
	for ; len(queue) > 0; queue = queue[1:] {
		if _, more := queue[0](); more {
			queue = append(queue, queue[0])
		}
	}
	return err
}
