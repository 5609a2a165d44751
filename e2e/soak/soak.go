package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// options are the command line.
type options struct {
	time              time.Duration
	seed              uint64
	nodes, containers int
}

const (
	name    = "soak" // of the lab
	masters = 3
	// lease is short, since much of what is done lasts until it is over.
	lease = 5 * time.Second
	grace = 3 * time.Second
	// stretch is how long is suffered before everything is repaired and looked at.
	stretch = 90 * time.Second
	// recovery is how long the cluster may take to be whole again.
	recovery = 2 * time.Minute
)

// soak is one run.
type soak struct {
	options
	out io.Writer
	c   *harness.Cluster
	api *harness.API

	nodes []string
	pets  []*pet
	tally tally

	mu  sync.Mutex
	rng *rand.Rand
}

func run(ctx context.Context, out io.Writer, o options) (err error) {
	fmt.Fprintf(out, "seed %d: %d containers on %d nodes, %v\n", o.seed, o.containers, o.nodes, o.time)
	boot, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	// What a former run has left there is not this one's.
	if err := os.RemoveAll(filepath.Join(lab.DefaultDir(name), "logs")); err != nil {
		return err
	}
	s := &soak{options: o, out: out, rng: rand.New(rand.NewPCG(o.seed, 5)), tally: newTally()}
	s.c, err = harness.Up(boot, lab.Config{
		Name: name, Masters: masters, Nodes: o.nodes, SharedStorage: true, DiskSize: 1 << 30, Ephemeral: true,
		MasterArgs: []string{"--lease", lease.String(), "--report-period", "1s", "--fence-grace", grace.String(),
			"--prepare-timeout", "20s", "--copy-timeout", "30s", "--switch-timeout", "20s", "--finish-timeout", "20s"},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.c.Close(err != nil)) }()
	if s.api, err = s.c.API(); err != nil {
		return err
	}
	defer s.api.Close()
	for i := range o.nodes {
		s.nodes = append(s.nodes, fmt.Sprintf("n%d", i+1))
	}
	if _, err := s.c.Must(boot, "template", "import", "busybox", filepath.Join(harness.TemplateDir(), "busybox.tar")); err != nil {
		return err
	}
	books, err := keepBooks(boot, s.c.Lab)
	if err != nil {
		return err
	}
	life, end := context.WithCancel(ctx)
	defer end()
	for i := range o.containers {
		p, err := s.newPet(boot, life, i)
		if err != nil {
			return errors.Join(err, books.close())
		}
		s.pets = append(s.pets, p)
	}
	err = s.suffer(ctx)
	err = errors.Join(err, books.judge(ctx, &s.tally), s.replay())
	s.tally.print(out)
	return err
}

// suffer alternates between harm and rest until the time is over.
func (s *soak) suffer(ctx context.Context) error {
	for begun := time.Now(); time.Since(begun) < s.time; {
		harm, cancel := context.WithTimeout(ctx, min(stretch, s.time-time.Since(begun)))
		var all errgroup.Group
		for range max(1, len(s.pets)/3) {
			all.Go(func() error { return s.move(harm) })
		}
		all.Go(func() error { return s.torment(harm) })
		all.Go(func() error { return s.maintain(ctx, harm) })
		err := all.Wait()
		cancel()
		if err == nil {
			err = ctx.Err()
		}
		if err == nil {
			err = s.rest(ctx)
		}
		if err == nil {
			err = s.failOver(ctx)
		}
		if err != nil {
			return fmt.Errorf("after %v: %w", time.Since(begun).Round(time.Second), err)
		}
		fmt.Fprintf(s.out, "%8v  %s\n", time.Since(begun).Round(time.Second), s.tally.line())
	}
	return nil
}

// pick draws one of some things.
func pick[T any](s *soak, from []T) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	return from[s.rng.IntN(len(from))]
}

// within draws a time between two.
func (s *soak) within(least, most time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return least + time.Duration(s.rng.Int64N(int64(most-least)))
}
