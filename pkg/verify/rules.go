package verify

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Broken is a placement rule that does not hold, with the containers that it is about.
type Broken struct {
	cluster.Finding
	CTIDs []string
}

// BrokenRules finds the containers that are where their rules forbid, or where they cannot be started.
func BrokenRules(nodes []cluster.Node, containers []cluster.Container) (out []Broken) {
	byName := make(map[string]*cluster.Node, len(nodes))
	for i := range nodes {
		byName[nodes[i].Name] = &nodes[i]
	}
	together, apart := groups{}, groups{}
	for i := range containers {
		c := &containers[i]
		n := byName[c.Node]
		if n == nil || c.Adopt || c.State == cluster.ContainerDestroying || c.State == cluster.ContainerFailed {
			continue
		}
		out = append(out, misplaced(c, n)...)
		together.add(c, n, c.Spec.Rules.Affinity)
		apart.add(c, n, c.Spec.Rules.AntiAffinity)
	}
	for _, group := range slices.Sorted(maps.Keys(together)) {
		if domains := together[group]; len(domains) > 1 {
			var all []*cluster.Container
			var parts []string
			for _, d := range slices.Sorted(maps.Keys(domains)) {
				all, parts = append(all, domains[d]...), append(parts, names(domains[d])+" on "+d)
			}
			out = append(out, brokenGroup("affinity", group, "they must be together: "+strings.Join(parts[:min(len(parts), maxNamed)], "; "), all))
		}
	}
	for _, group := range slices.Sorted(maps.Keys(apart)) {
		for _, d := range slices.Sorted(maps.Keys(apart[group])) {
			if all := apart[group][d]; len(all) > 1 {
				out = append(out, brokenGroup("anti-affinity", group, "they must be apart: "+names(all)+" share "+d, all))
			}
		}
	}
	return out
}

func rules(s *Snapshot, f found) {
	nodes := make([]cluster.Node, len(s.Nodes))
	for i, n := range s.Nodes {
		nodes[i] = n.Node
	}
	for _, b := range BrokenRules(nodes, s.Containers) {
		f(b.Finding)
	}
}

// misplaced checks what a container asks of its node alone.
func misplaced(c *cluster.Container, n *cluster.Node) (out []Broken) {
	add := func(code, text, change string) {
		out = append(out, Broken{cluster.Finding{Code: code, Object: title(*c), Text: text, Passing: c.Migration != "",
			Do: fmt.Sprintf("move it with 'vzctl-cluster migrate %s', or change %s", c.CTID, change)}, []string{c.CTID}})
	}
	if want, have := c.Spec.Rules.Pool, n.Labels[cluster.PoolLabel]; want != have {
		add("pool-broken", fmt.Sprintf("it belongs in %s, and its node %s is in %s", pool(want), n.Name, pool(have)), "its --pool or the node's label")
	}
	for _, text := range c.Spec.Rules.Constraints {
		if rule, err := cluster.ParseConstraint(text); err == nil && !rule.Holds(n.Labels) {
			add("constraint-broken", fmt.Sprintf("its constraint %s does not hold on its node %s", text, n.Name), "its --constraint or the node's labels")
		}
	}
	if why := unfit(c, n); why != "" && n.State.Reporting() {
		add("node-unfit", fmt.Sprintf("its node %s cannot run it: %s", n.Name, why), "that on the node")
	}
	return out
}

// unfit leaves the network to the finding cut-off.
func unfit(c *cluster.Container, n *cluster.Node) string {
	if name := c.Spec.SharedStorage(); name != "" && n.Info.StorageID(name) == "" {
		return "it does not reach the storage " + name
	}
	return c.Spec.UnsupportedBy(n.Info.Features)
}

func pool(name string) string {
	if name == "" {
		return "no pool"
	}
	return "pool " + name
}

// groups has the members of each group by their domain.
type groups map[string]map[string][]*cluster.Container

func (g groups) add(c *cluster.Container, n *cluster.Node, names []string) {
	for _, group := range names {
		domain := "node " + n.Name
		if _, label := cluster.SplitGroup(group); label != "" && n.Labels[label] != "" {
			domain = label + "=" + n.Labels[label]
		}
		if g[group] == nil {
			g[group] = map[string][]*cluster.Container{}
		}
		g[group][domain] = append(g[group][domain], c)
	}
}

func brokenGroup(rule, group, text string, members []*cluster.Container) Broken {
	b := Broken{Finding: cluster.Finding{Code: rule + "-broken", Object: rule + " group " + group, Text: text,
		Do: "'vzctl-cluster rebalance -X' moves them if there is room; or use 'migrate', or change their --" + rule}}
	for _, c := range members {
		b.CTIDs, b.Passing = append(b.CTIDs, c.CTID), b.Passing || c.Migration != ""
	}
	return b
}

// maxNamed is how many members or domains a finding names.
const maxNamed = 8

func names(all []*cluster.Container) string {
	var parts []string
	for _, c := range all[:min(len(all), maxNamed)] {
		parts = append(parts, strings.TrimPrefix(title(*c), "container "))
	}
	if len(all) > maxNamed {
		parts = append(parts, fmt.Sprintf("%d more", len(all)-maxNamed))
	}
	return strings.Join(parts, ", ")
}
