package cluster

import (
	"cmp"
	"slices"
	"strconv"
	"time"
)

// Shares of a node's memory in use.
const (
	// MemoryHighWater is where rebalancing begins to move containers away.
	MemoryHighWater = 0.8
	// MemoryCritical is where it no longer waits for its budget or a cooldown, and verify reports the node.
	MemoryCritical = 0.9
	// MemoryCeiling is what no start, move or failover may exceed. The rest is for the kernel and for migrations.
	MemoryCeiling = 0.95
	// MaxMemoryPressure is the [HostUsage.MemoryPressure] from which a node counts as full.
	MaxMemoryPressure = 0.1
)

// SettingPlacement is the name of the [Setting] that has the [PlacementSettings].
const SettingPlacement = "placement"

// PlacementSettings say what the cluster promises its containers. The zero value is the default. Since [Format6].
type PlacementSettings struct {
	// RAMGuarantee is the share of its memory, in per cent, that a container without [Spec.MemoryGuarantee] is guaranteed; 0: 100.
	RAMGuarantee int `json:"ram_guarantee"`
	// SpareNodes is 1 if a command is refused after which some node could not be emptied or lost.
	SpareNodes int `json:"spare_nodes"`
	// Relax are the rules that failovers, recoveries and evacuations break where no plan keeps them.
	Relax []RuleKind `json:"relax,omitempty"`
}

// The names of the fields of [PlacementSettings] in a change.
const (
	FieldRAMGuarantee = "ram_guarantee"
	FieldSpareNodes   = "spare_nodes"
	FieldRelax        = "relax"
)

// Take returns p with the named fields taken from o, checked. The error is an [InvalidError].
func (p PlacementSettings) Take(o PlacementSettings, fields []string) (PlacementSettings, error) {
	const all = "there are ram-guarantee, spare-nodes and relax"
	if len(fields) == 0 {
		return p, &InvalidError{"setting", "", "none given", all}
	}
	for _, f := range fields {
		switch f {
		case FieldRAMGuarantee:
			if p.RAMGuarantee = o.RAMGuarantee; p.RAMGuarantee < 1 || p.RAMGuarantee > 100 {
				return p, &InvalidError{"ram-guarantee", strconv.Itoa(p.RAMGuarantee), "out of range: 1 to 100 per cent of --ram", "for example ram-guarantee=25%"}
			}
		case FieldSpareNodes:
			if p.SpareNodes = o.SpareNodes; p.SpareNodes != 0 && p.SpareNodes != 1 {
				return p, &InvalidError{"spare-nodes", strconv.Itoa(p.SpareNodes), "only the loss of one node at a time is checked", "use 0 or 1"}
			}
		case FieldRelax:
			p.Relax = PlacementSettings{}.Relaxing(o.Relax)
			for _, k := range p.Relax {
				if err := k.Validate(); err != nil {
					return p, err
				}
			}
		default:
			return p, &InvalidError{"setting", f, "not a setting of placement", all}
		}
	}
	return p, nil
}

// Relaxing returns Relax together with more, sorted.
func (p PlacementSettings) Relaxing(more []RuleKind) []RuleKind {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.Relax, more))))
}

// Guarantee is how many bytes of memory are reserved for a container, and protected from its neighbours.
func (p PlacementSettings) Guarantee(s Spec) uint64 {
	if p.RAMGuarantee == 0 || s.MemoryGuarantee > 0 {
		return cmp.Or(s.MemoryGuarantee, s.Resources.MemoryBytes)
	}
	return min(s.Resources.MemoryBytes, MaxBytes) * uint64(p.RAMGuarantee) / 100
}

// Need is what placement reserves for a container: [Spec.Need] with its guarantee of memory.
func (p PlacementSettings) Need(s Spec) Resources {
	need := s.Need()
	need.MemoryBytes = p.Guarantee(s)
	return need
}

// ExpectedUse is how many bytes of memory a container is taken to use until that has been measured. A limit says little about that.
func (p PlacementSettings) ExpectedUse(s Spec) uint64 {
	return cmp.Or(s.MemoryGuarantee, min(p.Guarantee(s), s.Resources.MemoryBytes/4))
}

func checkGuarantee(_ Param, s *Spec) error {
	if limit := s.Limits().MemoryBytes; limit > 0 && s.MemoryGuarantee > limit {
		return &InvalidError{"ram-guarantee", FormatSize(s.MemoryGuarantee), "more than its --ram of " + FormatSize(limit), "lower --ram-guarantee, or raise --ram"}
	}
	return nil
}

// StuckCause is the kind of reason for which a container finds no other node.
type StuckCause string

// The causes.
const (
	StuckByRoom     StuckCause = "room"
	StuckByRules    StuckCause = "rules"
	StuckByCPU      StuckCause = "cpu"
	StuckByKernel   StuckCause = "kernel"   // or CRIU, or the version of cgroups
	StuckByBlockers StuckCause = "blockers" // in the container
	StuckByNodes    StuckCause = "nodes"    // no other is in service and has its storage, networks and the like
	StuckByReplica  StuckCause = "replica"  // it is too old, or incomplete
	StuckByFailover StuckCause = "failover" // the masters would begin none
)

// Prospect says what would become of the containers of a node that is emptied, or that dies.
type Prospect struct {
	Containers int `json:"containers"` // that would have to go
	Stuck      int `json:"stuck"`      // how many of them could not
	// Cause and Reason are those of the first that is stuck.
	Cause  StuckCause `json:"cause,omitempty"`
	Reason string     `json:"reason,omitempty"`

	MakeRoom  int `json:"make_room,omitempty"` // other containers that would move first
	Relaxed   int `json:"relaxed,omitempty"`   // that would break a rule
	Fallbacks int `json:"fallbacks,omitempty"` // that would not move live, as their own fallback allows
	Unchecked int `json:"unchecked,omitempty"` // of those that would move live: their blockers are not known
}

// NodeOutlook says whether the cluster can do without a node.
type NodeOutlook struct {
	Node       string   `json:"node"`
	Evacuation Prospect `json:"evacuation"` // of all its containers, live
	Failover   Prospect `json:"failover"`   // of those with high availability that are to run
}

// Outlook sums up the [NodeOutlook] of all nodes that are online.
type Outlook struct {
	Checked    time.Time `json:"checked"`
	Nodes      int       `json:"nodes"`
	NotEmptied int       `json:"not_emptied"` // nodes that could not be emptied live
	NoFailover int       `json:"no_failover"` // nodes with a container that could not fail over
	// Unchecked and Fallbacks are the sums of the evacuations' [Prospect].
	Unchecked int `json:"unchecked,omitempty"`
	Fallbacks int `json:"fallbacks,omitempty"`
	// First are the first few of either kind.
	First []NodeOutlook `json:"first,omitempty"`
}

// PlacementStatus is the answer to "can I lose any host?".
type PlacementStatus struct {
	Settings PlacementSettings `json:"settings"`
	Checked  time.Time         `json:"checked,omitzero"` // zero: the leader is new, and Nodes is empty
	Nodes    []NodeOutlook     `json:"nodes"`            // those that are online
}
