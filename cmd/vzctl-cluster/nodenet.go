package main

import (
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// hostNetRows are the lines of node show about the host's bridges and firewall.
func hostNetRows(n cluster.NodeNet) (rows [][2]string) {
	h := n.Host
	if h.DefaultBridge == "" {
		return nil
	}
	created := slices.DeleteFunc(slices.Clone(n.Networks), func(name string) bool { return name == cluster.DefaultNetwork })
	rows = [][2]string{{"default bridge", h.DefaultBridge}, {"bridges", strings.Join(h.Bridges, " ")}, {"networks", strings.Join(created, " ")}}
	if h.Gateway.IsValid() {
		rows = append(rows, [2]string{"fixed gateway", h.Gateway.String() + " is on its default bridge; the cluster cannot move it"})
	}
	for _, why := range h.Problems() {
		rows = append(rows, [2]string{"network problem", why})
	}
	if h.Untested != "" {
		rows = append(rows, [2]string{"firewall", "not tested in full: " + h.Untested})
	}
	return rows
}
