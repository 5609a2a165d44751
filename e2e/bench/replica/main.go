// Command replica measures what a replica saves and what it costs, over capped links. It fails only if an operation does, never for being slow.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/beside"
	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

const patience = 20 * time.Minute

// bench keeps its first error, after which its methods do nothing.
type bench struct {
	*harness.Cluster
	ctx    context.Context
	layout string
	mib    int
	pairs  int
	turn   beside.Turn
	err    error
}

func main() {
	b := &bench{}
	flag.IntVar(&b.mib, "mib", 5<<10, "MiB of data in the container that moves")
	flag.IntVar(&b.pairs, "pairs", 3, "minutes of pgbench with and without a replica")
	flag.StringVar(&b.layout, "layout", "image", "of the containers")
	rate := flag.String("rate", "1gbit", "of each node's link")
	parts := flag.String("parts", "moves,files,pgbench", "what is measured")
	var sides beside.Options
	sides.Flags()
	flag.Parse()
	if flag.NArg() > 0 || b.mib < 5 || b.pairs < 1 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	b.ctx = ctx
	if err := sides.Run(ctx, func(t beside.Turn) error {
		side := *b
		side.turn = t
		return side.run(*rate, strings.Split(*parts, ","))
	}); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func (b *bench) run(rate string, parts []string) (err error) {
	cfg := lab.Config{Name: "benchreplica", Masters: 1, Nodes: 2, Ephemeral: true}
	if b.turn.Released() {
		cfg.Name += "-release"
	}
	if b.Cluster, err = b.turn.Up(b.ctx, cfg); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close(err != nil)) }()
	for _, name := range []string{"busybox", "debian-postgres"} {
		b.do("template import", name, filepath.Join(harness.TemplateDir(), name+".tar"))
	}
	b.err = errors.Join(b.err, b.Lab.Rate("n1", rate), b.Lab.Rate("n2", rate))
	fmt.Printf("layout %s, links of %s\n", b.layout, rate)
	for _, part := range []struct {
		name string
		run  func()
	}{{"files", b.files}, {"pgbench", b.pgbench}, {"moves", b.moves}} {
		if b.err == nil && slices.Contains(parts, part.name) {
			part.run()
		}
	}
	return b.err
}

func (b *bench) printf(format string, args ...any) {
	if b.turn.Released() {
		format = "release: " + format
	}
	fmt.Printf(format, args...)
}

func (b *bench) try(f func() error) {
	if b.err == nil {
		b.err = f()
	}
}

// do runs the CLI.
func (b *bench) do(line string, more ...string) {
	b.try(func() error { _, err := b.Must(b.ctx, append(strings.Fields(line), more...)...); return err })
}

func (b *bench) create(flags string) {
	b.turn.Yield()
	b.do("create ct --on n1 --start --layout " + b.layout + " " + flags)
}

func (b *bench) sh(script string) { b.do("exec ct -- sh -ec", script) }

func (b *bench) compare(what string, samples, baselines []time.Duration, goal float64) {
	const unit = 100 * time.Microsecond
	first, second, _ := strings.Cut(what, ", and ")
	took, baseline := b.note(first+", ms", samples), b.note(first+": "+second+" instead, ms", baselines)
	b.judge(fmt.Sprintf("%s: %v beside %v", what, took.Round(unit), baseline.Round(unit)), float64(took)/float64(baseline), goal)
}

// note adds samples to a row, and returns their median.
func (b *bench) note(row string, samples []time.Duration) time.Duration {
	for _, d := range samples {
		b.turn.Note(row, d.Seconds()*1000)
	}
	return stats.Median(samples)
}

func (b *bench) judge(what string, ratio, goal float64) {
	result := "reached"
	if ratio > goal {
		result = "MISSED"
	}
	if b.err == nil {
		b.printf("%s; %s: %.3f (goal: at most %g)\n", what, result, ratio, goal)
	}
}
