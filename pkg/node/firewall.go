package node

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// firewall is the agent's part of the security groups. Agent.mu guards it.
type firewall struct {
	digest string // of the last policy
	report cluster.FirewallReport
}

// defineGroups takes in the policy of a directive, before its containers, which may need it.
func (a *Agent) defineGroups(raw []byte) error {
	digest := cluster.PolicyDigest(raw)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.rt.filters == nil || digest == a.firewall.digest {
		return nil
	}
	var policy cluster.FirewallPolicy
	if len(raw) > 0 {
		if err := json.Unmarshal(raw, &policy); err != nil {
			return fmt.Errorf("security groups: %w", err)
		}
	}
	a.rt.filters.Define(policy)
	a.firewall.digest = digest
	return nil
}

// keepFirewall applies each policy, and tries again while that fails.
func (a *Agent) keepFirewall(ctx context.Context) error {
	if a.rt.filters == nil {
		return nil
	}
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.rt.filters.Due():
		case <-again:
		}
		a.mu.Lock()
		now, was := cluster.FirewallReport{Digest: a.firewall.digest}, a.firewall.report
		a.mu.Unlock()
		if now.Problems, again = a.rt.filters.Sync(ctx), nil; len(now.Problems) > 0 {
			again = time.After(2 * time.Second)
		}
		if !maps.Equal(now.Problems, was.Problems) {
			for ctid, problem := range now.Problems {
				a.log.Error("the container keeps its former firewall rules", "ctid", ctid, "err", problem)
			}
		}
		a.mu.Lock()
		a.firewall.report = now
		a.mu.Unlock()
		a.wake()
	}
}

// firewallReport is nil without a policy. mu is held.
func (a *Agent) firewallReport() ([]byte, error) {
	if a.firewall.report.Digest == "" {
		return nil, nil
	}
	return json.Marshal(a.firewall.report)
}

func dropsPB(d *cluster.FirewallDrops) *vzpb.FirewallDrops {
	if d == nil {
		return nil
	}
	return &vzpb.FirewallDrops{In: d.In, Out: d.Out, LastIn: d.LastIn, LastOut: d.LastOut}
}
