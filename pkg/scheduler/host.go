package scheduler

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// unmet says why the node cannot start a container with these requirements; empty if it can.
func (n *Node) unmet(r cluster.Requirements) string {
	return r.UnmetBy(cluster.NodeInfo{Features: n.Features, Paths: n.Host.Paths, Tasks: !n.NoTasks, Replicas: !n.NoReplicas, Net: cluster.NodeNet{Networks: n.Networks, Host: n.Host}})
}

func withNetworks(r cluster.Requirements, networks []string) cluster.Requirements {
	r.Networks = slices.Concat(r.Networks, networks)
	return r
}

// requirementsKey is equal for equal requirements. Those of most containers take no formatting.
func requirementsKey(r cluster.Requirements) string {
	key := ""
	if r.DefaultBridge {
		key, r.DefaultBridge = "\x02", false
	}
	if !r.IsZero() {
		key += fmt.Sprintf("\x03%q%q%q%q%q%t%t%v", r.Parameters, r.Networks, r.IPv6, r.CPUMask, r.Bridge, r.Image, r.Tasks, r.Paths)
	}
	return key
}

// platform gives equal hosts one number, so that they are compared once.
func (m *Model) platform(f cluster.Features) int32 {
	name := fmt.Sprint(f)
	if p, ok := m.platIDs[name]; ok {
		return p
	}
	p := int32(len(m.plats))
	m.platIDs[name] = p
	m.plats = append(m.plats, f)
	m.platOK, m.coldOK = extended(m.platOK, m.plats, liveCompatible), extended(m.coldOK, m.plats, coldCompatible)
	return p
}

// extended adds the last of the platforms to a table of all pairs.
func extended(table [][]bool, plats []cluster.Features, ok func(from, to cluster.Features) bool) [][]bool {
	added, row := plats[len(plats)-1], make([]bool, len(plats))
	for q := range table {
		table[q] = append(table[q], ok(plats[q], added))
	}
	for q := range row {
		row[q] = ok(added, plats[q])
	}
	return append(table, row)
}

func liveCompatible(from, to cluster.Features) bool {
	return unknown(from) && unknown(to) || cluster.Incompatible(hostWith(from), hostWith(to)) == ""
}

func coldCompatible(from, to cluster.Features) bool {
	return unknown(from) || unknown(to) || cluster.IncompatibleFiles(hostWith(from), hostWith(to)) == ""
}

// unknown tells whether a host, as in a hand-written file, says nothing of what a migration compares.
func unknown(f cluster.Features) bool {
	f.Format, f.CPUs, f.Quota, f.NoImage = 0, "", "", ""
	return len(f.CPUFlags)+len(f.Transfer) == 0 && reflect.DeepEqual(f, cluster.Features{CPUFlags: f.CPUFlags, Transfer: f.Transfer})
}

func hostWith(f cluster.Features) cluster.Node {
	return cluster.Node{Info: cluster.NodeInfo{Features: f}}
}

// compatible tells whether a container can go from one node to another, live or cold.
func (c *core) compatible(from, to int32, cold bool) bool {
	if cold {
		return c.coldOK[c.plat[from]][c.plat[to]]
	}
	return c.platOK[c.plat[from]][c.plat[to]]
}

// lands tells whether a node's disk has as many bytes really free as a migration asks of it.
func (c *core) lands(sel int32, bytes int64, to int32) bool {
	return bytes <= c.diskFree[to] || c.shared[sel]
}
