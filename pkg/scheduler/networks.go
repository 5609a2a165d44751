package scheduler

import (
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// missingNetwork returns the first of some networks that the node does not have; empty if it has all.
func (n *Node) missingNetwork(needed []string) string {
	for _, name := range needed {
		if !slices.Contains(n.Networks, name) {
			return name
		}
	}
	return ""
}

// noNetwork is the reason for refusing a node that lacks a network.
func noNetwork(name string) string {
	if name == cluster.DefaultNetwork {
		return "agent too old for these network parameters"
	}
	return refusedNoNetwork.String() + " " + name
}
