package api

import (
	"fmt"
	"iter"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// liveGroups sorts nodes by where their containers can move live. It is not changed once it is made.
type liveGroups struct {
	byNode map[string]cluster.Exchange
	first  []cluster.Node // of each group
}

// groupCache keeps the groups for as long as no node's record changes.
type groupCache struct {
	mu     sync.Mutex
	nodes  store.Table[cluster.Node]
	groups *liveGroups
}

func (c *groupCache) of(nodes store.Table[cluster.Node]) *liveGroups {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups != nil {
		if put, gone := nodes.Since(c.nodes); len(put)+len(gone) == 0 {
			return c.groups
		}
	}
	c.nodes, c.groups = nodes, groupNodes(nodes.Values())
	return c.groups
}

// groupNodes compares each kind of host once with each other. Two kinds are one group if they have the same targets and sources: the
// relation is not transitive where an older agent is compared by its flags.
func groupNodes(nodes iter.Seq[cluster.Node]) *liveGroups {
	g := &liveGroups{byNode: map[string]cluster.Exchange{}}
	var kinds []cluster.Node
	kindOf, known := map[string]int{}, map[string]int{}
	for n := range nodes {
		if why := cluster.Incompatible(n, n); why != "" {
			g.byNode[n.Name] = cluster.Exchange{Reason: why}
			continue
		}
		f := n.Info.Features
		f.Format, f.CPUs, f.Quota, f.NoImage = 0, "", "", ""
		key := fmt.Sprint(f)
		if _, ok := known[key]; !ok {
			known[key], kinds = len(kinds), append(kinds, n)
		}
		kindOf[n.Name] = known[key]
	}

	const to, from = 1, 2
	ways := make([][]byte, len(kinds))
	for i := range kinds {
		ways[i] = make([]byte, len(kinds))
	}
	for i := range kinds {
		for j := range kinds {
			if cluster.Incompatible(kinds[i], kinds[j]) == "" {
				ways[i][j] |= to
				ways[j][i] |= from
			}
		}
	}
	var firstKinds []int
	numbers := map[string]int{}
	for i, row := range ways {
		if numbers[string(row)] == 0 {
			firstKinds, g.first = append(firstKinds, i), append(g.first, kinds[i])
			numbers[string(row)] = len(firstKinds)
		}
	}
	ofKind := make([]cluster.Exchange, len(kinds))
	for i, row := range ways {
		e := &ofKind[i]
		e.Group = numbers[string(row)]
		for other, j := range firstKinds {
			switch {
			case other+1 == e.Group || row[j]&to == 0:
			case len(e.To) < cluster.MaxExchangeTargets:
				e.To = append(e.To, other+1)
			default:
				e.MoreTo++
			}
		}
	}
	for name, kind := range kindOf {
		g.byNode[name] = ofKind[kind]
	}
	return g
}

// exchange is the answer for one node; explained adds its obstacles.
func (g *liveGroups) exchange(n cluster.Node, explained bool) cluster.Exchange {
	e := g.byNode[n.Name]
	if !explained || e.Group == 0 {
		return e
	}
	for i, other := range g.first {
		if o := (cluster.Obstacle{Group: i + 1, To: cluster.Incompatible(n, other), From: cluster.Incompatible(other, n)}); o.To != "" || o.From != "" {
			e.Obstacles = append(e.Obstacles, o)
		}
	}
	return e
}
