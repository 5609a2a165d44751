package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxLoss is the --max-data-loss of the containers with a replica.
const maxLoss = time.Minute

func (s *soak) replicated() []*pet {
	return slices.DeleteFunc(slices.Clone(s.pets), func(p *pet) bool { return !p.replicated })
}

// loseOwner keeps the host of a container with a replica off until that may have failed over, whatever else goes on.
func (s *soak) loseOwner(ctx context.Context) error {
	if len(s.replicated()) == 0 {
		return nil
	}
	ct, err := s.api.Container(ctx, pick(s, s.replicated()).ctid)
	if err == nil {
		err = s.c.Lab.Poweroff(ct.Node)
	}
	if err != nil {
		return quiet(ctx, err)
	}
	_ = harness.Pause(ctx, cluster.Takeover(lease, grace)) // it is repaired all the same
	s.long(ctx)
	return s.c.Lab.Start(ct.Node)
}

// failOver cuts the host of a container with a replica off from all but its client, so that it goes on writing what the replica will lack.
func (s *soak) failOver(ctx context.Context) error {
	if len(s.replicated()) == 0 {
		return nil
	}
	p := pick(s, s.replicated())
	was, err := s.api.Container(ctx, p.ctid)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Concat(s.nodes, masterNames()), func(h string) bool { return h == was.Node })
	if err := s.c.Lab.Cut(ctx, []string{was.Node}, others); err != nil {
		return err
	}
	var copies []harness.Copy
	err = harness.Poll(ctx, p.name+" does not fail over", recovery, func() (err error) {
		if copies, err = s.c.KernelCopies(p.ctid); slices.ContainsFunc(copies, func(c harness.Copy) bool { return c.Host != was.Node }) {
			return nil
		}
		if was.Failover.Count >= 2 { // the masters stop after three in an hour
			_, err = s.c.Must(ctx, "failover", p.ctid, "--detach")
		}
		return cmp.Or(err, errors.New("it runs on no other host"))
	})
	if err != nil || len(copies) > 1 {
		return cmp.Or(err, fmt.Errorf("%s has two copies: %v", p.name, copies))
	}
	s.tally.count("planned failovers to a replica")
	return s.rest(ctx)
}

// checkKept requires a kept copy for each time that p's ledger has gone back, and then has them removed.
func (s *soak) checkKept(ctx context.Context, p *pet) error {
	var ledgers []uint64
	look := func() (err error) {
		ledgers, err = s.keptLedgers(ctx, p)
		return err
	}
	if err := harness.Poll(ctx, "its kept copies", recovery, look); err != nil {
		return err
	}
	lost := p.asks.Lost()
	for i, n := range slices.Sorted(slices.Values(lost)) {
		if len(ledgers) < len(lost) || ledgers[len(ledgers)-len(lost)+i] < n {
			return fmt.Errorf("its ledger went back from %v, and the kept copies have %v", lost, ledgers)
		}
		s.tally.count("lost writes found in a kept copy")
	}
	if len(ledgers) == 0 {
		return nil
	}
	if _, err := s.c.Must(ctx, "drop-kept", p.ctid); err != nil {
		return err
	}
	return harness.Poll(ctx, "its kept copies", recovery, func() error {
		if err := look(); err != nil || len(ledgers) == 0 {
			return err
		}
		return errors.New("they are not removed")
	})
}

// keptLedgers reads the ledger in each kept copy, the lowest first. A replica that was passed over counts as 0.
func (s *soak) keptLedgers(ctx context.Context, p *pet) ([]uint64, error) {
	var doc struct {
		Status cluster.ReplicaStatus `json:"replica_status"`
	}
	if err := s.c.JSON(ctx, &doc, "show", p.ctid); err != nil {
		return nil, err
	}
	ledgers := make([]uint64, len(doc.Status.Kept))
	for i, k := range doc.Status.Kept {
		if k.Standby && k.Path == "" {
			continue
		}
		raw, err := os.ReadFile(s.c.Lab.DiskPath(k.Node, strings.TrimPrefix(k.Path, "/vz/")+"/root/ledger"))
		if err == nil {
			ledgers[i], err = strconv.ParseUint(strings.TrimSpace(string(raw)), 10, 64)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", k.Where(), err)
		}
	}
	slices.Sort(ledgers)
	return ledgers, nil
}
