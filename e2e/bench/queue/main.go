// Command queue compares the downtime of migrations ordered all at once with that of the same migrations ordered one by one.
//
// Small containers move between two nodes of one lab. The two orders take turns, and each runs in both directions. It fails only
// if a migration does, never for being slow.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// goal is the highest ratio of the median downtimes, at once to one by one.
const goal = 2.0

func main() {
	count := flag.Int("count", 20, "containers to move, 1 to 100")
	flag.Parse()
	if flag.NArg() > 0 || *count < 1 || *count > 100 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *count); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// series collects the rounds of one order.
type series struct {
	name              string
	parallel          int
	downtimes, totals []time.Duration
}

func run(ctx context.Context, count int) (err error) {
	c, err := harness.Up(ctx, lab.Config{Name: "benchqueue", Masters: 1, Nodes: 2, Ephemeral: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(err != nil)) }()
	for _, args := range [][]string{
		{"template", "import", "busybox", filepath.Join(harness.TemplateDir(), "busybox.tar")},
		{"create", "ct", "--count", strconv.Itoa(count), "--ostemplate", "busybox", "--ram", "32M", "--cpus", "0.05", "--diskspace", "64M", "--on", "n1", "--start"},
	} {
		if _, err := c.Must(ctx, args...); err != nil {
			return err
		}
	}
	serial, burst := &series{name: "one by one", parallel: 1}, &series{name: "at once", parallel: count}
	for i, s := range []*series{serial, burst, burst, serial} {
		if err := s.round(ctx, c, count, []string{"n2", "n1"}[i%2]); err != nil {
			return err
		}
	}
	fmt.Printf("%-10s  %5s  %15s  %8s  %8s  %9s\n", "ORDER", "MOVES", "MEDIAN DOWNTIME", "P90", "WORST", "PER ROUND")
	ms := func(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
	for _, s := range []*series{serial, burst} {
		fmt.Printf("%-10s  %5d  %15v  %8v  %8v  %9v\n", s.name, len(s.downtimes),
			ms(stats.Median(s.downtimes)), ms(stats.Quantile(s.downtimes, 0.9)), ms(stats.Max(s.downtimes)), ms(stats.Median(s.totals)))
	}
	ratio, result := float64(stats.Median(burst.downtimes))/float64(stats.Median(serial.downtimes)), "reached"
	if ratio > goal {
		result = "MISSED"
	}
	fmt.Printf("%s: median downtime at once is %.2f x that of one by one (goal: at most %g x)\n", result, ratio, goal)
	return nil
}

// round moves every container to one node.
func (s *series) round(ctx context.Context, c *harness.Cluster, count int, to string) error {
	moves, begin := make([]cluster.Migration, count), time.Now()
	var g errgroup.Group
	g.SetLimit(s.parallel)
	for i := range moves {
		g.Go(func() error { return c.JSON(ctx, &moves[i], "migrate", fmt.Sprintf("ct-%d", i+1), "--to", to) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	s.totals = append(s.totals, time.Since(begin))
	s.downtimes = append(s.downtimes, stats.Column(moves, func(m cluster.Migration) time.Duration { return m.Stats.Frozen })...)
	return nil
}
