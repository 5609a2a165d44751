// Command network compares the network drivers in one lab: the gap that a client sees in a migration, throughput beside a bare veth
// pair and behind security groups, and how exactly a rate limit holds. It fails only if a step does, never for being slow.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/network"
)

// The goals.
const (
	gapGoal        = 1.25 // at most, of bridged
	throughputGoal = 0.95 // at least, of a bare veth pair
	groupsGoal     = 0.9  // at least, of the same container without security groups
	rateGoal       = 0.10 // at most, off the limit
)

func main() {
	rounds := flag.Int("rounds", 20, "migrations with each driver, 1 to 1000; there are ten times as many transfers")
	flag.Parse()
	if flag.NArg() > 0 || *rounds < 1 || *rounds > 1000 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *rounds); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

type bench struct {
	network.Lab
	rounds int
	guests map[string]network.Guest // by driver
}

func run(ctx context.Context, rounds int) (err error) {
	l, err := network.Up(ctx, lab.Config{Name: "benchnet", Masters: 1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close(err != nil)) }()
	b := bench{l, rounds, map[string]network.Guest{}}
	for _, driver := range network.Drivers {
		if b.guests[driver], err = l.Start(ctx, driver, "n1", "--network", driver, "--ipadd", "auto"); err != nil {
			return err
		}
	}
	for _, part := range []func(context.Context) error{b.throughput, b.groups, b.rates, b.gaps} {
		if err := part(ctx); err != nil {
			return err
		}
		fmt.Println()
	}
	return nil
}

func verdict(reached bool) string {
	if reached {
		return "reached"
	}
	return "MISSED"
}

// gaps moves the drivers' containers in turn.
func (b bench) gaps(ctx context.Context) error {
	gaps := map[string][]time.Duration{}
	for round := range b.rounds {
		for _, driver := range network.Drivers {
			gap, err := b.move(ctx, b.guests[driver], []string{"n2", "n1"}[round%2])
			if err != nil {
				return fmt.Errorf("%s: %w", driver, err)
			}
			gaps[driver] = append(gaps[driver], gap)
		}
	}
	fmt.Printf("%-8s  %10s  %6s  %10s  goal: at most %g\n", "DRIVER", "MEDIAN GAP", "P90", "OF BRIDGED", gapGoal)
	for _, driver := range network.Drivers {
		median := stats.Median(gaps[driver])
		ratio := float64(median) / float64(stats.Median(gaps["bridged"]))
		fmt.Printf("%-8s  %10v  %6v  %10.2f  %s\n", driver, median.Round(time.Millisecond), stats.Quantile(gaps[driver], 0.9).Round(time.Millisecond),
			ratio, verdict(ratio <= gapGoal))
	}
	return nil
}

// move returns the longest time without an answer, over IPv4 or IPv6.
func (b bench) move(ctx context.Context, g network.Guest, to string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	v4, err4 := b.Connect(ctx, ctx, g.Addresses[0])
	v6, err6 := b.Connect(ctx, ctx, g.Addresses[1])
	if err := errors.Join(err4, err6); err != nil {
		return 0, err
	}
	v4.Mark()
	v6.Mark()
	_, err := b.Must(ctx, "migrate", g.CTID, "--to", to)
	err = errors.Join(err, harness.Pause(ctx, 100*time.Millisecond), v4.Answer(ctx), v6.Answer(ctx), v4.Err(), v6.Err())
	seen4, seen6 := v4.Mark(), v6.Mark()
	if seen4.Connections+seen6.Connections != 2 {
		err = errors.Join(err, errors.New("a connection broke"))
	}
	return max(seen4.Longest, seen6.Longest), err
}
