package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// DefaultCPUOvercommit is how many times a node's CPUs may be promised: system containers are idle most of the time.
const DefaultCPUOvercommit = 4.0

// Load is what is really used: the 95th percentile over some minutes. Of a node it is what the host uses beside its containers.
type Load struct {
	CPU    float64 // CPUs
	Memory float64 // bytes. No placement takes a node beyond [cluster.MemoryCeiling] of its [Node.Full]
	Disk   float64 // bytes read and written per second
	Net    float64 // bytes per second, both directions
}

// LoadOf takes a measurement over. pressure is the PSI "some" share of the host's CPU: what waited for a CPU would have used one.
func LoadOf(l cluster.Load, pressure float64) Load {
	return Load{CPU: float64(l.CPUMilli) / 1000 / (1 - min(max(pressure, 0), 0.5)), Memory: float64(l.MemoryBytes), Disk: float64(l.DiskBps), Net: float64(l.NetBps)}
}

func (l Load) sub(o Load) Load {
	return Load{max(0, l.CPU-o.CPU), max(0, l.Memory-o.Memory), max(0, l.Disk-o.Disk), max(0, l.Net-o.Net)}
}

func (l Load) add(o Load) Load {
	return Load{l.CPU + o.CPU, l.Memory + o.Memory, l.Disk + o.Disk, l.Net + o.Net}
}

// Node is what the scheduler needs to know of one node.
type Node struct {
	Name       string
	State      cluster.NodeState
	Cordoned   bool
	Draining   bool // its containers are to leave
	Labels     map[string]string
	Capacity   cluster.Resources
	System     cluster.Resources // what the host takes for itself
	Reserve    cluster.Resources // kept free: never promised, but not in use either
	Load       Load              // what the host uses beside its containers
	Full       Load              // what it can do; a part that is 0 is unknown, and its load counts nowhere
	Speed      float64           // of its CPUs, relative; 0: 1
	Features   cluster.Features  // compared before a container moves live
	Storage    []cluster.Storage // the shared storages that it reaches
	Networks   []string          // the networks that it has
	Host       cluster.HostNet   // its bridges and paths, and what its firewall drops
	NoTasks    bool              // its agent keeps no snapshots
	NoReplicas bool              // its agent keeps no replicas, although its format has them
	DiskFree   uint64            // bytes that are really free where it keeps roots; 0: not known

	limit      cluster.Resources // capacity with the CPU overcommit in it
	foldsNames bool              // it counts as cordoned
}

func (n *Node) speed() float64 {
	if n.Speed > 0 {
		return n.Speed
	}
	return 1
}

// Container is what the scheduler needs to know of one container.
type Container struct {
	ID        string // CTID; what a migration reserves on its other side has an ID of its own
	Name      string
	Node      string
	Need      cluster.Resources // promised
	Load      Load
	Dirty     float64 // bytes of memory written to per second; 0: not known
	Processes uint64  // 0: not known
	Rules     cluster.Rules
	Storage   string   // name of the shared storage that holds any of its volumes; empty: none
	Networks  []string // that its node must have
	// Fixed says why it can't be moved now, in a few words; empty: it can. Avoid names nodes that it must not go to now (it has just
	// left them).
	Fixed string
	Avoid []string

	Requires cluster.Requirements // beside Networks
	DiskUsed uint64               // bytes of its node's disk; 0: not known
	// Leaves says how it leaves a node that is evacuated; empty: live, unless it is Fixed.
	Leaves Departure
	// Yields: although it is Fixed, it may be moved as Leaves says to make room.
	Yields bool
	// Standby names the nodes with a replica or a retained copy. Its disk is reserved there too, so a move there needs no more.
	Standby []string
}

// Snapshot is the cluster at one moment.
type Snapshot struct {
	Nodes         []Node
	Containers    []Container
	CPUOvercommit float64 // at least 1; 0: DefaultCPUOvercommit
	Defaults      Defaults
}

// Defaults are what a new container gets unless it says otherwise.
type Defaults struct {
	Layout  cluster.Layout
	Network string // empty: the nodes' default bridge
}

// NewSnapshot takes the cluster's records over. While a migration is open its reservation counts on the side that does not own the
// container: at the target before the commit, at the source after it (the dead copy still lies there). Closed migrations count nowhere.
func NewSnapshot(nodes []cluster.Node, containers []cluster.Container, migrations []cluster.Migration, overcommit float64) Snapshot {
	s := Snapshot{CPUOvercommit: overcommit, Nodes: make([]Node, 0, len(nodes)), Containers: make([]Container, 0, len(containers))}
	for _, n := range nodes {
		s.Nodes = append(s.Nodes, NodeOf(n))
	}
	byID := make(map[string]int, len(migrations))
	for _, m := range migrations {
		if !m.Closed {
			byID[m.CTID] = -1
		}
	}
	for i, c := range containers {
		if _, ok := byID[c.CTID]; ok {
			byID[c.CTID] = i
		}
		s.Containers = append(s.Containers, ContainerOf(c))
	}
	for _, m := range migrations {
		if m.Closed {
			continue
		}
		var c cluster.Container
		if i := byID[m.CTID]; i >= 0 {
			c = containers[i]
		}
		s.Containers = append(s.Containers, ReservationsOf(m, c)...)
	}
	slices.SortFunc(s.Nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return s
}

// NodeOf takes a node's record over. Its load comes with [Snapshot.Measure].
func NodeOf(n cluster.Node) Node {
	n.Info.Net.Host.Paths = n.Info.Paths
	return Node{Name: n.Name, State: n.State, Cordoned: n.Cordoned || n.Info.FoldsNames, foldsNames: n.Info.FoldsNames, Labels: n.Labels, Capacity: n.Info.Capacity, Features: n.Info.Features, Storage: n.Info.Storage,
		Networks: n.Info.Net.Networks, Host: n.Info.Net.Host, NoTasks: !n.Info.Tasks, NoReplicas: !n.Info.Replicas && n.Info.Features.Format >= cluster.Format5,
		Full: Load{CPU: float64(n.Info.Capacity.CPUMilli) / 1000, Memory: float64(n.Info.Capacity.MemoryBytes)}}
}

// ContainerOf takes a container's record over.
func ContainerOf(c cluster.Container) Container {
	out := Container{ID: c.CTID, Name: c.Name, Node: c.Node, Need: cluster.PlacementSettings{}.Need(c.Spec), Rules: c.Spec.Rules, Storage: c.Spec.SharedStorage(), Requires: c.Requirements()}
	out.Networks, out.Requires.Networks = out.Requires.Networks, nil
	out.Standby = c.Replica.Nodes()
	switch {
	case c.Migration != "":
		out.Fixed = "is migrating"
	case c.Task.Open:
		out.Fixed = "is locked by its " + string(c.Task.Kind)
	case c.Adopt:
		out.Fixed = "has not been located since the store was restored"
	case len(c.Pins()) > 0:
		out.Fixed = "is pinned by a bind mount or device"
	case c.State != cluster.ContainerRunning || c.Want != cluster.WantRunning:
		out.Fixed = "is not running"
		out.Yields = c.State == cluster.ContainerStopped && c.Want == cluster.WantStopped && !c.Spec.NoRebalance && c.DiskBefore == nil && c.AttachmentsBefore == nil
	case c.Spec.FullSandbox:
		out.Fixed = "cannot migrate live"
	case c.Spec.NoRebalance:
		out.Fixed = "has --rebalance no"
	}
	if leaves, why := DepartureOf(c, c.Spec.Fallback); leaves == Stays {
		out.Fixed = cmp.Or(out.Fixed, why)
	} else if leaves != out.departure() {
		out.Leaves = leaves
	}
	out.Yields = out.Yields && out.Leaves != ""
	return out
}

// Using adds how many bytes the root of the container, whose record is given, takes. What it uses beyond its promise counts as promised.
func (c Container) Using(record cluster.Container, bytes uint64) Container {
	c.DiskUsed = record.Spec.LocalBytes(bytes)
	c.Need.DiskBytes = max(c.Need.DiskBytes, c.DiskUsed)
	if len(record.Outgrown(bytes)) > 0 {
		c.Fixed, c.Leaves, c.Yields = "uses more than its --diskspace", "", false
	}
	return c
}

// ReservationsOf is what an open migration of c holds on the side that does not own c, as containers that can't be moved. c may be the
// zero value: its record is gone.
func ReservationsOf(m cluster.Migration, c cluster.Container) []Container {
	var out []Container
	for _, side := range []string{m.Source, m.Target} {
		if side != c.Node {
			need := Container{Need: m.Reserved, Standby: c.Replica.Nodes()}.NeedOn(side)
			out = append(out, Container{ID: m.CTID + "@" + side, Node: side, Need: need, Rules: c.Spec.Rules, Fixed: "is reserved by a migration"})
		}
	}
	return out
}

// Measure adds what is really used: containers by CTID, and whole hosts by name.
func (s *Snapshot) Measure(containers, hosts map[string]cluster.Load) {
	sum := map[string]Load{}
	for i := range s.Containers {
		c := &s.Containers[i]
		l := containers[c.ID]
		c.Load, c.Dirty = LoadOf(l, hosts[c.Node].Pressure), float64(l.DirtyBps)
		sum[c.Node] = sum[c.Node].add(c.Load)
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		h := hosts[n.Name]
		n.Load = LoadOf(h, h.Pressure).sub(sum[n.Name])
	}
}
