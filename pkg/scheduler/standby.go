package scheduler

import (
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// NeedOn is what a node must have left to take the container.
func (c Container) NeedOn(node string) cluster.Resources {
	if slices.Contains(c.Standby, node) {
		c.Need.DiskBytes = 0
	}
	return c.Need
}

// DiskLeft is how many bytes of a node's disk are promised to no container and no replica.
func (m *Model) DiskLeft(node string) uint64 {
	if n, ok := m.nodeIndex[node]; ok {
		return uint64(max(m.free[n][2], 0))
	}
	return 0
}

// reserveStandby takes (sign 1) or returns (sign -1) the disk of the standby copies of container i, which is on no node meanwhile.
func (m *Model) reserveStandby(i int32, sign int64) {
	for len(m.standby) <= int(i) && len(m.cts[i].Standby) > 0 {
		m.standby = append(m.standby, nil)
	}
	var nodes []int32
	for _, name := range m.cts[i].Standby {
		m.standbyBytes[name] += sign * m.need[i][2]
		if n, ok := m.nodeIndex[name]; ok {
			m.free[n][2] -= sign * m.need[i][2]
			if m.touch(n); sign > 0 {
				nodes = append(nodes, n)
			}
		}
		m.standby[i] = nodes
	}
}

func (c *core) standbyOf(i int32) []int32 {
	if int(i) < len(c.standby) {
		return c.standby[i]
	}
	return nil
}

// hasStandby tells whether node n has the files of container i, but for the latest changes.
func (c *core) hasStandby(i, n int32) bool { return slices.Contains(c.standbyOf(i), n) }

// needOn is [Container.NeedOn].
func (c *core) needOn(i, n int32) room { return c.need[i].on(n, c.standbyOf(i)) }

func (r room) on(n int32, standby []int32) room {
	if slices.Contains(standby, n) {
		r[2] = 0
	}
	return r
}

// leastNeed is what container i needs on the node where that is least.
func (c *core) leastNeed(i int32) room {
	if nodes := c.standbyOf(i); len(nodes) > 0 {
		return c.needOn(i, nodes[0])
	}
	return c.need[i]
}
