// Package capacity answers "how many more containers fit?" and "does everything fit without these nodes?" from the scheduler's view of a
// cluster. The command line and the REST API share it.
package capacity

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// Room is how many more containers of one kind fit.
type Room struct {
	Count     int               `json:"count"`
	Resources cluster.Resources `json:"resources"` // of each
	Limits    string            `json:"limits"`    // what keeps the next one out
}

// Loss is whether everything still fits without some nodes.
type Loss struct {
	Nodes    []string          `json:"nodes"`
	Fits     bool              `json:"fits"`
	Placed   int               `json:"placed"` // containers of those nodes that find a place
	Homeless []scheduler.Stuck `json:"homeless"`
	// MakeRoom are the migrations of other containers that this takes.
	MakeRoom []SimulatedMove `json:"make_room,omitempty"`
}

// SimulatedMove is one step of a plan.
type SimulatedMove struct {
	Instance string  `json:"instance"`
	From     string  `json:"from"`
	To       string  `json:"to"`
	Score    float64 `json:"score"` // after this step
	RoomFor  string  `json:"room_for,omitempty"`
}

// Simulated converts a move of the scheduler.
func Simulated(mv scheduler.Move) SimulatedMove {
	return SimulatedMove{mv.Container, mv.From, mv.To, mv.After.Score(), mv.RoomFor}
}

// Hypothetical completes and checks the spec of a container that is only asked about.
func Hypothetical(s *specflags.Flags) (cluster.Spec, error) {
	s.Spec.Template = "any" // of no importance here, but a spec without one is none
	spec, err := s.Attach.Apply(s.Spec.WithDefaults())
	if err != nil {
		return spec, err
	}
	return spec, specflags.Usage(spec.Validate())
}

// Request is what a creation would ask of the scheduler in a cluster with these defaults. given are the fields that were named.
func Request(set cluster.PlacementSettings, spec cluster.Spec, given []string, d scheduler.Defaults) scheduler.Request {
	if spec.Storage == "" && !spec.Unlimited.Disk {
		spec.Layout = cmp.Or(spec.Layout, d.Layout).Stored()
	}
	if !slices.Contains(given, cluster.FieldNetwork) && spec.Net.Bridge == "" {
		spec.Net.Name = d.Network
	}
	return scheduler.Request{Need: set.Need(spec), Load: scheduler.Load{Memory: float64(set.ExpectedUse(spec))}, Rules: spec.Rules, Requires: spec.Requirements(),
		Storage: cluster.Storage{Name: spec.SharedStorage()}}
}

// For counts the containers like spec that fit, up to most; 0 is the scheduler's bound.
func For(snap scheduler.Snapshot, set cluster.PlacementSettings, spec cluster.Spec, given []string, most int) Room {
	room := scheduler.Capacity(scheduler.NewModel(snap), Request(set, spec, given, snap.Defaults), most)
	if room.Count == most && most > 0 {
		return Room{room.Count, spec.Need(), "the count ends here"}
	}
	return Room{room.Count, spec.Need(), room.Limits.String()}
}

// Without plans as an evacuation does, but containers count as restarted.
func Without(snap scheduler.Snapshot, nodes []string) (Loss, error) {
	for _, name := range nodes {
		if !slices.ContainsFunc(snap.Nodes, func(n scheduler.Node) bool { return n.Name == name }) {
			return Loss{}, cli.Errorf(cli.NotFound, "node %q: unknown; 'node list' shows the nodes", name)
		}
	}
	plan := scheduler.Lose(scheduler.NewModel(snap), nodes)
	l := Loss{Nodes: nodes, Fits: true, Homeless: []scheduler.Stuck{}}
	for _, mv := range plan.Moves {
		if mv.RoomFor == "" {
			l.Placed++
		} else {
			l.MakeRoom = append(l.MakeRoom, Simulated(mv))
		}
	}
	for _, s := range plan.Stuck {
		if slices.Contains(nodes, s.Node) && !scheduler.IsReservation(s.Container) {
			l.Fits, l.Homeless = false, append(l.Homeless, s)
		}
	}
	return l, nil
}
