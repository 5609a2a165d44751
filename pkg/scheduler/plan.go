package scheduler

import "github.com/vzcluster/vzcluster/pkg/cluster"

// Options bound a plan. The zero value is the default of a rebalance.
type Options struct {
	// Seed and the model decide the plan: the same two give the same plan, unless Stop cut the search.
	Seed     uint64
	MaxMoves int    // 0: no limit
	MaxBytes uint64 // memory of the containers that move; 0: no limit
	// Target is a score that is good enough: the plan reaches it with as few bytes as it can. 0: as good as it gets.
	Target float64
	// Effort is how many steps of search follow the descent, about 5 million a second; 0: what suits the cluster's size, less than 0: none.
	Effort int
	// Stop is asked now and then; once it is true the best plan found so far is returned. nil: never.
	Stop func() bool
	// Elapsed, if set, says which share of the time to plan is over, 0 to 1; the search then lasts as long as that says instead of Effort
	// steps.
	Elapsed func() float64
	// Cost says what a migration costs, and how that compares with what the plan gains.
	Cost CostModel

	// The following are for [Evacuate]; see [Latitude].
	NoMakeRoom bool
	MoveGroups bool
	Relax      []cluster.RuleKind
}

// Move is one step of a plan: a migration, which is live unless Cold says otherwise.
type Move struct {
	Container string `json:"container"`
	Name      string `json:"name,omitempty"`
	From      string `json:"from"`
	To        string `json:"to"`
	// After is the objective once this step and all before it are done. No step makes it worse, except one that makes room for a container
	// that must leave its node: Why says so.
	After Objective `json:"after"`
	Why   string    `json:"why"`
	Cost  Cost      `json:"cost"`
	// Versions are those of the two nodes in the model that the plan was made on. See [Model.Version].
	Versions [2]uint64 `json:"versions"`
	Cold     bool      `json:"cold,omitempty"`
	// RoomFor names the container for whose sake it moves.
	RoomFor string `json:"room_for,omitempty"`
}

// Stuck is a container that should move and can't.
type Stuck struct {
	Container string `json:"container"`
	Node      string `json:"node"`
	Why       string `json:"why"`
}

// Plan is a list of migrations in an order that can be stopped anywhere: after each step no node is over capacity, no rule is newly
// broken, and the objective is no worse than before it (see [Move] for the one exception, and [Options.MoveGroups] and
// [Options.Relax]). No container moves twice.
type Plan struct {
	Profile string    `json:"profile"`
	Before  Objective `json:"before"`
	After   Objective `json:"after"`
	Moves   []Move    `json:"moves"`
	Bytes   uint64    `json:"bytes"` // memory of the containers that move
	Stuck   []Stuck   `json:"stuck,omitempty"`
	Cut     bool      `json:"cut,omitempty"` // Stop ended the search: another run may give another plan
}

// Cost is what a migration is expected to cost.
type Cost = cluster.Prediction
