package session

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// policies works out each node's [cluster.FirewallPolicy], and keeps it until a group or a member changes.
type policies struct {
	mu      sync.Mutex
	st      *store.State
	changed store.Rev               // at which a group or a member last did
	unused  bool                    // there is no group
	members map[string][]netip.Addr // by group
	byNode  map[string]nodePolicy
}

type nodePolicy struct {
	at     store.Rev // of groups
	groups []string
	raw    []byte
	digest string
}

// advance follows the records to st, unless it is farther. It returns when a group or a member last changed. mu is held.
func (p *policies) advance(st *store.State) store.Rev {
	old := p.st
	if old != nil && st.Rev() <= old.Rev() {
		return p.changed
	}
	if p.st = st; old == nil || membersDiffer(old, st) || differs(old.Settings(), st.Settings()) {
		p.changed, p.members, p.byNode = st.Rev(), nil, map[string]nodePolicy{}
		p.unused = len(record.SecurityGroups(st)) == 0
	}
	return p.changed
}

func (p *policies) lastChange(st *store.State) store.Rev {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.advance(st)
}

// memberAddresses are given up before the record, and so before another container can get them.
func memberAddresses(c cluster.Container) []netip.Addr {
	if c.State == cluster.ContainerDestroying {
		return nil
	}
	return c.Spec.Net.FixedAddresses()
}

func membersDiffer(old, st *store.State) bool {
	put, gone := st.Containers().Since(old.Containers())
	for _, ctid := range gone {
		put = append(put, cluster.Container{CTID: ctid})
	}
	return slices.ContainsFunc(put, func(c cluster.Container) bool {
		was, _ := old.Containers().Get(c.CTID)
		groups := c.Spec.Net.SecurityGroups
		return !slices.Equal(was.Spec.Net.SecurityGroups, groups) || len(groups) > 0 && !slices.Equal(memberAddresses(was), memberAddresses(c))
	})
}

// of returns the policy for a node's containers in st, with the rules as of st or later. It is empty if they have no group.
func (p *policies) of(st *store.State, node string) (nodePolicy, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance(st)
	last := p.byNode[node]
	if p.unused || last.at == st.Rev() {
		return last, nil
	}
	groups := groupsOn(st, node)
	if len(groups) == 0 {
		last = nodePolicy{}
	}
	if last.at = st.Rev(); slices.Equal(last.groups, groups) {
		p.byNode[node] = last
		return last, nil
	}
	if p.members == nil {
		p.members = map[string][]netip.Addr{}
		for c := range record.MembersOf(p.st, "") {
			for _, name := range c.Spec.Net.SecurityGroups {
				p.members[name] = append(p.members[name], memberAddresses(c)...)
			}
		}
	}
	policy := cluster.FirewallPolicy{Rules: map[string][]string{}, Members: map[string][]netip.Addr{}}
	for _, name := range groups {
		if g, ok := record.SecurityGroup(p.st.Settings(), name); ok {
			policy.Rules[name] = g.Rules
			for _, peer := range g.Peers() {
				policy.Members[peer] = p.members[peer]
			}
		}
	}
	raw, err := json.Marshal(policy)
	if err != nil {
		return nodePolicy{}, fmt.Errorf("security groups: %w", err)
	}
	p.byNode[node] = nodePolicy{st.Rev(), groups, raw, cluster.PolicyDigest(raw)}
	return p.byNode[node], nil
}

// groupsOn lists the security groups of a node's containers, and of those that are on their way to it.
func groupsOn(st *store.State, node string) (groups []string) {
	for c := range st.ContainersOn(node) {
		groups = append(groups, c.Spec.Net.SecurityGroups...)
	}
	for m := range st.MigrationsOf(node) {
		if !m.Closed {
			c, _ := st.Containers().Get(m.CTID)
			groups = append(groups, c.Spec.Net.SecurityGroups...)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// Firewall tells whether a node has answered to the security groups as of st, and why some of its containers have kept their former rules.
func (h *Hub) Firewall(st *store.State, node string) (answered bool, problems map[string]string) {
	want, err := h.policies.of(st, node)
	if r := h.Registry.Of(node).Nodes[node]; r != nil && err == nil && r.Firewall.Digest == want.digest {
		return true, r.Firewall.Problems
	}
	return want.digest == "" && err == nil, nil
}

func decodeFirewall(raw []byte) (r cluster.FirewallReport, err error) {
	if len(raw) == 0 {
		return r, nil
	}
	if err := json.Unmarshal(raw, &r); err != nil || len(r.Problems) > maxCopies {
		return r, fmt.Errorf("firewall_json: not a report on at most %d containers", maxCopies)
	}
	for ctid, text := range r.Problems {
		r.Problems[ctid] = record.ClipText(text)
	}
	return r, nil
}

func drops(p *vzpb.FirewallDrops) *cluster.FirewallDrops {
	if p == nil {
		return nil
	}
	return &cluster.FirewallDrops{In: p.In, Out: p.Out, LastIn: record.ClipText(p.LastIn), LastOut: record.ClipText(p.LastOut)}
}
