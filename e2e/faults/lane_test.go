//go:build failpoints

package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/workload"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// lane is two hosts with one container that goes to and fro.
type lane struct {
	name  string
	nodes [2]string
	ctid  string
	at    int // index of the node that has it
	asks  *workload.Client
	seen  workload.Seen
	moves int
}

func newLane(ctx context.Context, i int) (*lane, error) {
	l := &lane{name: fmt.Sprintf("lane%d", i), nodes: [2]string{fmt.Sprintf("n%d", 2*i+1), fmt.Sprintf("n%d", 2*i+2)}}
	var err error
	if l.ctid, l.asks, err = c.Work(ctx, ctx, l.name, fmt.Sprintf("10.77.1.%d", 10+i), l.nodes[0]); err != nil {
		return nil, err
	}
	l.seen = l.asks.Mark()
	return l, nil
}

func (l *lane) node(r role) string {
	if r == source {
		return l.nodes[l.at]
	}
	return l.nodes[1-l.at]
}

// result is a row of the table.
type result struct {
	p       placement
	lane    string
	end     string // what became of the migration
	lost    bool   // the container's memory
	longest time.Duration
	took    time.Duration
	err     error
}

// take does one placement, up to the point where nothing is left of it.
func (l *lane) take(ctx context.Context, p placement) (r result) {
	start := time.Now()
	r = result{p: p, lane: l.name}
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second)
	defer cancel()
	var m cluster.Migration
	m, r.err = l.suffer(ctx, p)
	if r.err == nil {
		r.end, r.err = l.converge(ctx, p, m.ID)
	}
	if r.err == nil {
		m, r.err = api.Migration(ctx, l.ctid, m.ID)
	}
	before := l.seen
	l.seen = l.asks.Mark()
	r.longest, r.took = l.seen.Longest, time.Since(start)
	r.lost = l.seen.Life != before.Life
	switch {
	case r.err != nil:
	case r.lost && p.memory == kept:
		r.err = errors.New("the container was started anew")
	case !r.lost && p.memory == lost:
		r.err = errors.New("the container was not started anew: the fault did not strike")
	case !r.lost && l.seen.Connections != before.Connections:
		r.err = errors.New("the client's connection broke")
	case r.end == commit && r.lost != m.Lost():
		r.err = fmt.Errorf("started anew: %v, and the migration's record says %q", r.lost, m.Stats.Lost)
	}
	r.err = errors.Join(r.err, l.asks.Err())
	return r
}

// suffer orders the migration and does the harm.
func (l *lane) suffer(ctx context.Context, p placement) (m cluster.Migration, err error) {
	hosts := []string{l.node(p.by)}
	if p.by == leading {
		hosts = masterNames()
	}
	var set []*failpoint.Trap
	arm := func(host string, at failpoint.Point, action string) error {
		dir, err := traps(host)
		if err != nil {
			return err
		}
		t, err := dir.Arm(at, l.ctid, 1, action)
		if err == nil {
			set = append(set, t)
		}
		return err
	}
	release := func() (err error) {
		for _, t := range set {
			err = errors.Join(err, t.Release())
		}
		set = nil
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	if p.forced {
		// A target that can't restore wishes to abort.
		if err := arm(l.node(target), failpoint.TargetRestore.Before(), failpoint.Fail); err != nil {
			return m, err
		}
	}
	forced := len(set)
	for _, h := range hosts {
		if err := arm(h, p.at, p.harm.action); err != nil {
			return m, err
		}
	}
	if p.votesAgain() {
		dir, err := traps(l.node(source))
		if err != nil {
			return m, err
		}
		held, err := dir.Arm(sourceShipped.After(), l.ctid, 1, failpoint.Hold)
		if err != nil {
			return m, err
		}
		defer func() { _ = held.Release() }() // else the migration does not end
	}
	if m, err = l.migrate(ctx); err != nil {
		return m, err
	}
	struck := ""
	err = harness.Poll(ctx, string(p.at)+" is not reached", 30*time.Second, func() error {
		for i, t := range set[forced:] {
			if t.Reached() {
				struck = hosts[i]
				return nil
			}
		}
		return errors.New("no migration came there")
	})
	if err != nil {
		return m, err
	}
	if err := p.harm.do(ctx, l, struck, release); err != nil || !p.votesAgain() {
		return m, err
	}
	return m, harness.Poll(ctx, "the target does not vote again", 30*time.Second, func() error {
		now, err := api.Migration(ctx, l.ctid, m.ID)
		if err == nil && now.To.Step != cluster.TargetHeld {
			err = fmt.Errorf("it is %s: target %q: %s", now.Phase, now.To.Step, now.Reason)
		}
		return err
	})
}

// migrate orders the container to the lane's other host.
func (l *lane) migrate(ctx context.Context) (m cluster.Migration, err error) {
	l.moves++
	key := fmt.Sprintf("%s-%d-%d", l.name, l.moves, time.Now().UnixNano())
	r, err := harness.Ask(ctx, api, func(ctx context.Context, s vzpb.ClusterClient) (*vzpb.MigrationResponse, error) {
		return s.Migrate(ctx, &vzpb.MigrateRequest{OpKey: key, Name: l.ctid, To: l.node(target)})
	})
	if err != nil {
		return m, err
	}
	return m, json.Unmarshal(r.Json, &m)
}

// converge waits until the cluster has healed by itself, and judges what has become of the migration.
func (l *lane) converge(ctx context.Context, p placement, id string) (end string, err error) {
	const limit = 45 * time.Second
	var ct cluster.Container
	err = harness.Poll(ctx, "no single running copy", limit, func() error {
		if ct, err = api.Container(ctx, l.ctid); err != nil {
			return err
		}
		if ct.Migration != "" {
			m, err := api.Migration(ctx, l.ctid, ct.Migration)
			return errors.Join(err, fmt.Errorf("migration %s is %s: source %q, target %q: %s%s%s", m.ID, m.Phase, m.From.Step, m.To.Step, m.Reason, m.From.Error, m.To.Error))
		}
		copies, err := c.KernelCopies(l.ctid)
		if err != nil {
			return err
		}
		if len(copies) != 1 || copies[0].Frozen || copies[0].Host != ct.Node || ct.State != cluster.ContainerRunning {
			return fmt.Errorf("the record says %s at %s (%s), the kernel %v", ct.State, ct.Node, ct.Reason, copies)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	m, err := api.Migration(ctx, l.ctid, id)
	if err != nil {
		return "", err
	}
	end = map[cluster.Phase]string{cluster.PhaseDone: commit, cluster.PhaseFailed: abort}[m.Phase]
	want := l.node(source)
	if end == commit {
		want = l.node(target)
		l.at = 1 - l.at
	}
	if ct.Node != want {
		return end, fmt.Errorf("the migration ended with %s, and the container runs at %s", end, ct.Node)
	}
	if p.end != either && p.end != end {
		return end, fmt.Errorf("it ended with %s instead of %s: %s", end, p.end, m.Reason)
	}
	if err := l.asks.Answer(ctx); err != nil {
		return end, err
	}
	err = harness.Poll(ctx, "something is left", limit, func() error {
		return errors.Join(c.Residue(l.node(source), l.ctid), c.Residue(l.node(target)),
			api.Findings(ctx, "container "+l.ctid, "migration "+id, "node "+l.nodes[0], "node "+l.nodes[1]))
	})
	return end, err
}
