package member

import (
	"encoding/json"
	"errors"
	"os"
	"slices"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// maxKept is how many members are kept to begin with at the next start.
const maxKept = 20

// recall reads what keep has written. ok is false if there is nothing.
func recall(file string) (s cluster.GossipSetup, ok bool, err error) {
	if file == "" {
		return s, false, nil
	}
	raw, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return s, false, nil
	}
	if err != nil {
		return s, false, err
	}
	return s, true, json.Unmarshal(raw, &s)
}

// keep writes the keys, and whom to begin with, for the next start. Only the owner may read it.
func keep(file string, s cluster.GossipSetup) error {
	if file == "" {
		return nil
	}
	raw, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return durable.WriteFile(file, raw, 0o600)
}

// keepSeeds keeps the addresses of those who are alive, masters first.
func (l *List) keepSeeds() {
	if l.cfg.File == "" {
		return
	}
	var seeds []string
	for _, g := range l.table.list() { // masters come before nodes
		if g.State == cluster.GossipAlive && (g.Kind != string(l.cfg.Kind) || g.Name != l.cfg.Name) && len(seeds) < maxKept {
			seeds = append(seeds, fullName(identity.Kind(g.Kind), g.Name)+"/"+g.Address)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(seeds) == 0 || slices.Equal(seeds, l.setup.Seeds) {
		return
	}
	s := l.setup
	s.Seeds = seeds
	if err := keep(l.cfg.File, s); err != nil {
		l.cfg.Log.Warn("gossip: members not kept for the next start", "err", err)
		return
	}
	l.setup = s
}
