package record

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// PortsOf lists the ports that are forwarded to c.
func PortsOf(st *store.State, c cluster.Container) cluster.Ports {
	all := cluster.Ports{}
	its := func(f cluster.Forward) bool { return f.CTID == c.CTID && f.Created.Equal(c.Created) }
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return slices.ContainsFunc(d.Forwards, its) }) {
		for _, f := range def.Forwards {
			if its(f) {
				all = append(all, cluster.Port{Network: def.Name, Protocol: f.Protocol, Port: f.Port, LastPort: f.LastPort, TargetPort: f.TargetPort})
			}
		}
	}
	return all
}

// PortsLost warns of the forwards that end with c's record, if it has any.
func PortsLost(st *store.State, c cluster.Container) []string {
	if ports := PortsOf(st, c); len(ports) > 0 {
		return []string{fmt.Sprintf("container %s: its forwarded ports go with it: %s", Label(c), Some(ports, ", "))}
	}
	return nil
}

// Some joins the first items of a list, and counts the others.
func Some[T any](items []T, separator string) string {
	const shown = 10
	var words []string
	for _, item := range items[:min(len(items), shown)] {
		words = append(words, fmt.Sprint(item))
	}
	if len(items) > shown {
		words = append(words, fmt.Sprintf("and %d more", len(items)-shown))
	}
	return strings.Join(words, separator)
}
