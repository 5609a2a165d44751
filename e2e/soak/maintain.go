package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maintain evacuates and restores one random node after another until harm ends. It always finishes the one that it has begun.
func (s *soak) maintain(ctx, harm context.Context) error {
	for harness.Pause(harm, s.within(5*time.Second, 20*time.Second)) == nil {
		node := pick(s, s.nodes)
		if err := s.maintainOnce(ctx, node); err != nil {
			return fmt.Errorf("maintenance of %s: %w", node, err)
		}
	}
	return nil
}

// maintainOnce accepts that faults make a job fail, but not that it hangs or calls a node drained that holds containers.
func (s *soak) maintainOnce(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, stretch+2*recovery)
	defer cancel()
	r, err := s.c.CLI(ctx, "evacuate", node)
	if err != nil {
		return err
	}
	switch r.Code {
	case 0:
		s.tally.count("evacuations done")
		for _, p := range s.pets {
			if ct, err := s.api.Container(ctx, p.ctid); err != nil || ct.Node == node {
				return cmp.Or(err, fmt.Errorf("it is drained, and holds %s", p.name))
			}
		}
	case cli.Conflict.Exit(), cli.Partial.Exit():
		s.tally.count("evacuations refused or incomplete")
	default:
		return fmt.Errorf("evacuate: exit code %d: %s", r.Code, r.Stderr)
	}
	return harness.Poll(ctx, "it does not return to service", recovery, func() error {
		r, err := s.c.CLI(ctx, "restore", node)
		var n cluster.Node
		if err := errors.Join(err, s.c.JSON(ctx, &n, "node", "show", node)); err != nil {
			return err
		}
		if n.Cordoned || n.Maintenance.State != "" {
			return errors.New(r.Stderr)
		}
		return nil
	})
}
