package scheduler

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxDims is how many resources a profile can weigh: eight numbers are one cache line.
const maxDims = 8

// vec holds one number for each resource of a profile.
type vec [maxDims]float64

// Dim is one resource as a profile sees it.
type Dim struct {
	Name   string
	Weight float64 // of the standard deviation of its load over the nodes
	High   float64 // high water: load above it is heat; 0: none
	amount func(*Container) float64
	base   func(*Node) float64 // what the host uses beside its containers
	full   func(*Node) float64 // its amount at load 1; 0: unknown, the node's load counts as 0
}

// Profile says what the objective consists of. See [Objective].
type Profile struct {
	Name string
	Dims []Dim
	// One unit of hard debt of each kind.
	Stranded, Conflict, Overrun float64
	// Sum: the parts are one sum, as in Ganeti. Else they are compared one after the other.
	Sum bool
	// MinGain is what each migration must gain at least, times the number of nodes: one node counts for less among many.
	MinGain float64
}

// DefaultProfile weighs promised and really used resources, each divided by what the node has.
var DefaultProfile = Profile{
	Name: "default",
	Dims: []Dim{
		{Name: "cpu", Weight: 0.5, amount: func(c *Container) float64 { return float64(c.Need.CPUMilli) },
			base: func(n *Node) float64 { return float64(n.System.CPUMilli) }, full: func(n *Node) float64 { return float64(n.limit.CPUMilli) }},
		{Name: "memory", Weight: 1, High: 0.9, amount: func(c *Container) float64 { return float64(c.Need.MemoryBytes) },
			base: func(n *Node) float64 { return float64(n.System.MemoryBytes) }, full: func(n *Node) float64 { return float64(n.Capacity.MemoryBytes) }},
		{Name: "disk", Weight: 0.25, High: 0.9, amount: func(c *Container) float64 { return float64(c.Need.DiskBytes) },
			base: func(n *Node) float64 { return float64(n.System.DiskBytes) }, full: func(n *Node) float64 { return float64(n.Capacity.DiskBytes) }},
		{Name: "cpu load", Weight: 1, High: 0.7, amount: func(c *Container) float64 { return c.Load.CPU },
			base: func(n *Node) float64 { return n.Load.CPU }, full: func(n *Node) float64 { return n.Full.CPU }},
		{Name: "disk load", Weight: 0.25, High: 0.7, amount: func(c *Container) float64 { return c.Load.Disk },
			base: func(n *Node) float64 { return n.Load.Disk }, full: func(n *Node) float64 { return n.Full.Disk }},
		{Name: "network load", Weight: 0.25, High: 0.7, amount: func(c *Container) float64 { return c.Load.Net },
			base: func(n *Node) float64 { return n.Load.Net }, full: func(n *Node) float64 { return n.Full.Net }},
		{Name: "memory use", Weight: 1, High: cluster.MemoryHighWater, amount: func(c *Container) float64 { return c.Load.Memory },
			base: func(n *Node) float64 { return n.Load.Memory }, full: func(n *Node) float64 { return n.Full.Memory }},
	},
	Stranded: 1, Conflict: 1, Overrun: 1,
	MinGain: 0.02,
}

// HbalProfile is the score of Ganeti's hbal 3.0 for clusters on shared storage: the standard deviations of the free memory's share
// and of the vcpu ratio, those of the summed dynamic loads (not divided by anything), 2 for each container that shares a node with
// one of its exclusion group, and 20 (4 for all, 16 for primaries) for each on an offline node.
var HbalProfile = Profile{
	Name: "hbal",
	Dims: []Dim{
		{Name: "memory", Weight: 1, amount: func(c *Container) float64 { return float64(c.Need.MemoryBytes) },
			base: func(n *Node) float64 { return float64(n.System.MemoryBytes) }, full: func(n *Node) float64 { return float64(n.Capacity.MemoryBytes) }},
		{Name: "vcpus", Weight: 1, amount: func(c *Container) float64 { return float64(c.Need.CPUMilli) },
			base: func(n *Node) float64 { return float64(n.System.CPUMilli) }, full: func(n *Node) float64 { return float64(n.Capacity.CPUMilli) * n.speed() }},
		{Name: "cpu load", Weight: 1, amount: func(c *Container) float64 { return c.Load.CPU }, base: zero, full: one},
		{Name: "memory load", Weight: 1, amount: func(c *Container) float64 { return c.Load.Memory }, base: zero, full: one},
		{Name: "disk load", Weight: 1, amount: func(c *Container) float64 { return c.Load.Disk }, base: zero, full: one},
		{Name: "network load", Weight: 1, amount: func(c *Container) float64 { return c.Load.Net }, base: zero, full: one},
	},
	Stranded: 20, Conflict: 2, Overrun: 1, Sum: true,
	MinGain: 0.01,
}

func zero(*Node) float64 { return 0 }
func one(*Node) float64  { return 1 }

// Objective is what placement, rebalancing and evacuation make small. Debt comes before heat, and heat before spread, however small the
// difference; a profile with Sum compares the sum.
type Objective struct {
	// Debt counts what must not stay: containers on nodes that are draining or gone, broken rules, and promises beyond the capacity
	// (as a share of it).
	Debt float64 `json:"debt"`
	// Heat is the sum over nodes and resources of max(0, load - high water)^2.
	Heat float64 `json:"heat"`
	// Spread is the weighted sum over resources of the standard deviation of the nodes' load.
	Spread float64 `json:"spread"`
	sum    bool
	missed int32 // preferences that do not hold: they come after heat and before spread
}

// Score is the objective in one number: for a profile with Sum the score itself, else for people and for graphs.
func (o Objective) Score() float64 { return o.Debt + o.Heat + o.Spread }

// same is how close two values are that differ by rounding only.
const same = 1e-9

// Less tells whether o is better than p by more than rounding.
func (o Objective) Less(p Objective) bool {
	if o.sum {
		return o.Score() < p.Score()-same
	}
	for _, d := range [...]float64{o.Debt - p.Debt, o.Heat - p.Heat, float64(o.missed - p.missed), o.Spread - p.Spread} {
		if d < -same {
			return true
		}
		if d > same {
			return false
		}
	}
	return false
}

// String says it for a step of a plan: "debt 0, heat 0.012, spread 0.21"; of a profile with Sum the score.
func (o Objective) String() string {
	if o.sum {
		return fmt.Sprintf("score %.8f", o.Score())
	}
	return fmt.Sprintf("debt %.3g, heat %.3g, spread %.4f", o.Debt, o.Heat, o.Spread)
}
