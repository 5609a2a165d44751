package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/workload"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// pet is a container that is moved about.
type pet struct {
	name, ctid string
	ha         bool
	replicated bool
	asks       *workload.Client
	seen       workload.Seen // at the last rest
	moving     sync.Mutex
}

// newPet makes a container, with a client that asks for as long as life does.
func (s *soak) newPet(ctx, life context.Context, i int) (*pet, error) {
	p := &pet{name: fmt.Sprintf("pet%d", i+1), ha: i%4 == 3, replicated: i%4 == 1}
	var args []string
	if p.ha {
		args = []string{"--storage", lab.SharedStorageName, "--ha", "yes"}
	}
	if p.replicated {
		args = []string{"--replica", "auto", "--replica-interval", "2s", "--max-data-loss", maxLoss.String(), "--ha", "yes"}
	}
	var err error
	if p.ctid, p.asks, err = s.c.Work(ctx, life, p.name, fmt.Sprintf("10.77.1.%d", 10+i), s.nodes[i%len(s.nodes)], args...); err != nil {
		return nil, err
	}
	if p.replicated {
		p.asks.MayLose(maxLoss)
	}
	p.seen = p.asks.Mark()
	return p, nil
}

// move moves one container after the other to some other node, until ctx ends.
func (s *soak) move(ctx context.Context) error {
	for ctx.Err() == nil {
		p, to := pick(s, s.pets), pick(s, s.nodes)
		if p.moving.TryLock() {
			err := s.moveOnce(ctx, p, to)
			p.moving.Unlock()
			if err != nil && ctx.Err() == nil {
				return fmt.Errorf("%s to %s: %w", p.name, to, err)
			}
		}
		_ = harness.Pause(ctx, s.within(100*time.Millisecond, 2*time.Second)) // the loop sees that ctx has ended
	}
	return nil
}

// moveOnce orders a migration and waits for its end. That it is refused is normal: the node may be off.
func (s *soak) moveOnce(ctx context.Context, p *pet, to string) error {
	key := fmt.Sprintf("%s-%d", p.name, time.Now().UnixNano())
	standby := pick(s, []bool{true, true, false})
	r, err := harness.Ask(ctx, s.api, func(ctx context.Context, a vzpb.ClusterClient) (*vzpb.MigrationResponse, error) {
		r, err := a.Migrate(ctx, &vzpb.MigrateRequest{OpKey: key, Name: p.ctid, To: to, Standby: &standby})
		if status.Code(err) == codes.FailedPrecondition {
			return nil, nil
		}
		return r, err
	})
	if err != nil {
		return err
	}
	if r == nil {
		s.tally.count("migrations refused")
		return nil
	}
	var m cluster.Migration
	if err := json.Unmarshal(r.Json, &m); err != nil {
		return err
	}
	for id := m.ID; !m.Closed; {
		err := harness.Pause(ctx, 200*time.Millisecond)
		if err == nil {
			m, err = s.api.Migration(ctx, p.ctid, id)
		}
		if err != nil {
			s.tally.open(id, p.ctid)
			return err
		}
	}
	s.tally.ended(m)
	return nil
}
