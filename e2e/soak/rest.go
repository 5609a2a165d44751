package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// rest waits until the cluster is whole again, and judges it.
func (s *soak) rest(ctx context.Context) error {
	if err := s.c.Lab.Heal(ctx); err != nil {
		return err
	}
	whole, cancel := context.WithTimeout(ctx, recovery)
	defer cancel()
	if err := s.c.Lab.WaitReady(whole); err != nil {
		return err
	}
	owns := make(map[string][]string)
	for _, p := range s.pets {
		node := ""
		err := harness.Poll(ctx, p.name+" has not one running copy", recovery, func() (err error) {
			node, err = s.runs(whole, p)
			return err
		})
		if err != nil {
			return err
		}
		owns[node] = append(owns[node], p.ctid)
	}
	for _, p := range s.pets {
		if err := p.asks.Answer(whole); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		if err := s.tally.seen(p); err != nil {
			return fmt.Errorf("%s (container %s): %w", p.name, p.ctid, err)
		}
	}
	about := make([]string, 0, len(s.nodes)+len(s.pets))
	for _, n := range s.nodes {
		about = append(about, "node "+n)
	}
	for _, p := range s.pets {
		about = append(about, "container "+p.ctid)
	}
	err := harness.Poll(ctx, "something is left", recovery, func() error {
		err := s.api.Findings(whole, about...)
		for _, n := range s.nodes {
			err = errors.Join(err, s.c.Residue(n, owns[n]...))
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, p := range s.replicated() {
		if err := s.checkKept(ctx, p); err != nil {
			return fmt.Errorf("%s (container %s): %w", p.name, p.ctid, err)
		}
	}
	return s.tally.settle(whole, s.api)
}

// runs tells where the one copy of a container runs; an error says what is wrong.
func (s *soak) runs(ctx context.Context, p *pet) (node string, err error) {
	ct, err := s.api.Container(ctx, p.ctid)
	if err != nil {
		return "", err
	}
	copies, err := s.c.KernelCopies(p.ctid)
	if err != nil {
		return "", err
	}
	if ct.Migration != "" || ct.State != cluster.ContainerRunning || len(copies) != 1 || copies[0].Frozen || copies[0].Host != ct.Node {
		return "", fmt.Errorf("the record says %s on %s, migration %q (%s); the kernel has %v", ct.State, ct.Node, ct.Migration, ct.Reason, copies)
	}
	return ct.Node, nil
}
