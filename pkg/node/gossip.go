package node

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/member"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// newGossip makes this agent a member of the gossip. Its keys come with the directives.
func (a *Agent) newGossip(cfg member.Config) (*member.List, error) {
	cfg.Kind, cfg.Name, cfg.API, cfg.Version = identity.Node, a.cfg.Name, a.info.Address, a.info.Version
	cfg.File = filepath.Join(a.cfg.DataDir, "lib", "gossip.json")
	cfg.Load, cfg.Log = a.cfg.Load, a.log
	return member.New(cfg)
}

// masters are the addresses to look for the leader at, and what others are told who ask where the masters are: those of the configuration, where
// one was found, and those that gossip names. A wrong one costs a try; the configured ones come round again whatever gossip says.
func (a *Agent) masters() []string {
	out := a.guide.Masters()
	if a.gossip == nil {
		return out
	}
	most := len(out) + maxHeard
	for _, addr := range a.gossip.Masters() {
		if !slices.Contains(out, addr) && len(out) < most {
			out = append(out, addr)
		}
	}
	return out
}

// maxHeard is how many masters are taken from gossip: more than a cluster has.
const maxHeard = 8

// hear takes over what a directive says of the gossip. A failure is shown by the keys that the reports go on to confirm.
func (a *Agent) hear(d *vzpb.Directive) {
	if len(d.GossipJson) == 0 || a.gossip == nil {
		return
	}
	var s cluster.GossipSetup
	err := json.Unmarshal(d.GossipJson, &s)
	if err == nil {
		err = a.gossip.Use(s)
	}
	if err != nil {
		a.log.Error("gossip keys not taken over", "err", err)
	}
}

// measure notes how far the wall clock is from the leader's, whose directive answers a report that was sent some time ago.
func (a *Agent) measure(d *vzpb.Directive, ago time.Duration) {
	if d.ClockUnixNs == 0 {
		return
	}
	now := time.Now().Round(0)
	drift := -cluster.Drift(time.Unix(0, d.ClockUnixNs), now.Add(-ago), now)
	a.drift.Store(int64(drift))
}

// hostNow is what each report says of the host.
func (a *Agent) hostNow() ([]byte, error) {
	h := cluster.HostNow{Load: a.cfg.Load(), Drift: time.Duration(a.drift.Load()), DiskFree: a.diskFree.Load(), DiskUsable: a.usable.Load()}
	if a.gossip != nil {
		h.Keyring = a.gossip.Generation()
	}
	b, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("report of the host: %w", err)
	}
	return b, nil
}
