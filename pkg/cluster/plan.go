package cluster

import (
	"strconv"
	"time"
)

// RebalanceMode is what the cluster does by itself when it is out of balance.
type RebalanceMode string

// The modes of rebalancing.
const (
	RebalanceOff    RebalanceMode = "off"
	RebalanceAdvise RebalanceMode = "advise" // plans are made and stored, and wait for an operator
	RebalanceAuto   RebalanceMode = "auto"   // plans are carried out
)

// Rebalance says how the cluster balances itself.
type Rebalance struct {
	Mode RebalanceMode `json:"mode"`
	// Threshold is the share of a node's capacity, in per cent, above which real load makes the node hot.
	Threshold int `json:"threshold"`
	// Cooldown is how long a container stays where it is after a move before it is moved by itself again.
	Cooldown time.Duration `json:"cooldown"`
	// Budget is how many containers may be moved by themselves within an hour.
	Budget int `json:"budget"`
	// NoThrottle turns [Migration.Throttle] off for the moves of plans. Stored from [Format5] on; before, they never throttle.
	NoThrottle bool `json:"no_throttle,omitempty"`
	// Downtime is the goal and the limit of the moves in [RebalanceAuto]; 0: the masters' downtime goal. Stored from [Format6] on.
	Downtime time.Duration `json:"downtime,omitempty"`
}

// DefaultRebalance is what holds until an operator says something else: a cluster that was never asked moves nothing by itself.
var DefaultRebalance = Rebalance{Mode: RebalanceAdvise, Threshold: 80, Cooldown: time.Hour, Budget: 20}

// The names of the fields of [Rebalance] in a change.
const (
	FieldMode       = "mode"
	FieldThreshold  = "threshold"
	FieldCooldown   = "cooldown"
	FieldBudget     = "budget"
	FieldNoThrottle = "no_throttle"
	FieldDowntime   = "downtime"
)

// Take returns r with the named fields taken from o, checked. The error is an [InvalidError].
func (r Rebalance) Take(o Rebalance, fields []string) (Rebalance, error) {
	if len(fields) == 0 {
		return r, &InvalidError{"setting", "", "none given", "name at least one: mode, threshold, cooldown, budget, downtime, no_throttle"}
	}
	for _, f := range fields {
		switch f {
		case FieldMode:
			r.Mode = o.Mode
		case FieldThreshold:
			r.Threshold = o.Threshold
		case FieldCooldown:
			r.Cooldown = o.Cooldown
		case FieldBudget:
			r.Budget = o.Budget
		case FieldDowntime:
			r.Downtime = o.Downtime
		case FieldNoThrottle:
			r.NoThrottle = o.NoThrottle
		default:
			return r, &InvalidError{"setting", f, "not a rebalancing setting", "there are mode, threshold, cooldown, budget, downtime, no_throttle"}
		}
	}
	return r, r.Validate()
}

// Validate checks the settings. The error is an [InvalidError].
func (r Rebalance) Validate() error {
	switch {
	case r.Mode != RebalanceOff && r.Mode != RebalanceAdvise && r.Mode != RebalanceAuto:
		return &InvalidError{"mode", string(r.Mode), "not a mode of rebalancing", "use off, advise or auto"}
	case r.Threshold < 10 || r.Threshold > 100:
		return &InvalidError{"threshold", strconv.Itoa(r.Threshold), "out of range: 10 to 100 per cent of a node's capacity", "for example threshold=80"}
	case r.Cooldown < 0 || r.Cooldown > 30*24*time.Hour:
		return &InvalidError{"cooldown", r.Cooldown.String(), "out of range: 0 to 720h", "for example cooldown=1h"}
	case r.Downtime < 0 || r.Downtime > 10*time.Second:
		return &InvalidError{"downtime", r.Downtime.String(), "out of range: 0 to 10s", "for example downtime=1s, or 0 for the masters' goal"}
	case r.Budget < 1 || r.Budget > 10000:
		return &InvalidError{"budget", strconv.Itoa(r.Budget), "out of range: 1 to 10000 moves per hour", "for example budget=20, or mode=off for none"}
	}
	return nil
}

// Setting is the record of what operators have set for the whole cluster.
type Setting struct {
	Name      string          `json:"name"` // which of the following it has
	Layout    Layout          `json:"layout,omitempty"`
	Rebalance Rebalance       `json:"rebalance,omitzero"`
	Migration MigrationLimits `json:"migration,omitzero"`
	Changed   time.Time       `json:"changed"`

	AntiSpoofing bool `json:"anti_spoofing,omitempty"` // see [SettingDefaultNetwork]

	Network string `json:"network,omitempty"` // see [SettingNewContainers]

	Paused    string             `json:"paused,omitempty"` // see [RebalanceStatus.Paused]. Since [Format6]
	Placement *PlacementSettings `json:"placement,omitempty"`

	SecurityGroup *SecurityGroup `json:"security_group,omitempty"` // each is a setting of its own
}

// SettingRebalance is the name of the setting that has [Rebalance].
const SettingRebalance = "rebalance"

// PlanState is where a rebalancing plan stands.
type PlanState string

// The states of a plan.
const (
	PlanAdvised PlanState = "advised" // a recommendation: it waits for an operator
	PlanRunning PlanState = "running" // its moves are being made
	PlanDone    PlanState = "done"    // nothing is left of it; single moves may have failed
	PlanStopped PlanState = "stopped" // ended before its time, by an operator or because something changed; what was moved stays
)

var planEdges = map[PlanState][]PlanState{
	PlanAdvised: {PlanRunning, PlanStopped},
	PlanRunning: {PlanDone, PlanStopped},
}

// Open tells whether anything may still come of the plan.
func (s PlanState) Open() bool { return s == PlanAdvised || s == PlanRunning }

// StepState is where one move of a plan stands.
type StepState string

// The states of a plan's step.
const (
	StepWaiting StepState = "waiting"
	StepMoving  StepState = "moving" // its migration is open
	StepDone    StepState = "done"
	StepFailed  StepState = "failed"
	StepSkipped StepState = "skipped" // it was not begun, and will not be
)

// Plan is a list of moves in the order in which they are made. After each of them the cluster is no worse than before, so a plan can be
// stopped anywhere.
type Plan struct {
	ID        string     `json:"id"` // decimal digits; empty: of a dry run
	State     PlanState  `json:"state"`
	Auto      bool       `json:"auto"`             // made by the cluster itself
	Cause     string     `json:"cause"`            // what is out of balance
	Reason    string     `json:"reason,omitempty"` // why it was stopped, or has no steps
	Objective string     `json:"objective"`        // before the first step
	Final     string     `json:"final"`            // after the last one
	Score     float64    `json:"score"`            // the objective as one number, to compare: lower is better
	After     float64    `json:"after"`            // the same after the last step
	Steps     []PlanStep `json:"steps"`
	Warnings  []string   `json:"warnings,omitempty"`
	Created   time.Time  `json:"created"`
	Changed   time.Time  `json:"changed"`
	// Nodes are those that the steps touch. Stored from [Format4] on.
	Nodes []PlanNode `json:"nodes,omitempty"`
	// Rolling is the ID of the rolling job that ends with it. Stored from [Format5] on.
	Rolling string `json:"rolling,omitempty"`

	Diagnostic         Diagnostic   `json:"diagnostic,omitzero"` // of Reason
	WarningDiagnostics []Diagnostic `json:"warning_diagnostics,omitempty"`
}

// PlanNode is how full a node is before a plan and is expected to be after it.
type PlanNode struct {
	Name     string    `json:"name"`
	Capacity Resources `json:"capacity"`
	Before   NodeFill  `json:"before"`
	After    NodeFill  `json:"after"`
}

// NodeFill is what a node holds.
type NodeFill struct {
	Reserved    Resources `json:"reserved"`
	CPUMilli    uint64    `json:"cpu_milli"` // measured, as is MemoryBytes
	MemoryBytes uint64    `json:"memory_bytes"`
}

// PlanStep is one move.
type PlanStep struct {
	CTID      string        `json:"ctid"`
	Name      string        `json:"name,omitempty"`
	From      string        `json:"from"`
	To        string        `json:"to"`
	Objective string        `json:"objective"` // after the step
	Score     float64       `json:"score"`     // the same as one number
	Why       string        `json:"why"`
	Predicted Prediction    `json:"predicted"`
	State     StepState     `json:"state"`
	Migration string        `json:"migration,omitempty"` // that makes it
	Error     string        `json:"error,omitempty"`     // of one that is done: what was lost by it
	Frozen    time.Duration `json:"frozen,omitempty"`    // what it did cost
	Bytes     uint64        `json:"bytes,omitempty"`
	// OneWay: the container could not return live. Since [Format6].
	OneWay bool `json:"one_way,omitempty"`

	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Error
}

// Move is the one gate through which a plan changes its state.
func (p *Plan) Move(to PlanState, reason string) error {
	for _, next := range planEdges[p.State] {
		if next == to {
			p.State, p.Reason = to, reason
			return nil
		}
	}
	return &EdgeError{"plan " + p.ID, string(p.State), string(to)}
}

// RebalanceStatus is the answer to how the cluster balances itself.
type RebalanceStatus struct {
	Settings Rebalance `json:"settings"`
	// Verdict says in words what the leader thinks of the balance now, and why it does or does not act.
	Verdict string    `json:"verdict"`
	Looked  time.Time `json:"looked"` // when it has looked last; zero: not since it leads
	Moved   int       `json:"moved"`  // moves that count against the budget now
	Plans   []Plan    `json:"plans"`  // open ones, and with history the finished ones, newest first
	// Paused says why the cluster has changed the mode from auto to advise, until an operator sets the mode.
	Paused string `json:"paused,omitempty"`
	// Until is when the wait that Verdict names ends; zero: it names none, or no time is known.
	Until time.Time `json:"until,omitzero"`
	// Waiting are the first of the containers that would be moved if they could, the soonest first.
	Waiting []RebalanceWait `json:"waiting,omitempty"`
}

// RebalanceWait says why a container that rebalancing would move stays.
type RebalanceWait struct {
	CTID  string    `json:"ctid"`
	Name  string    `json:"name,omitempty"`
	Why   string    `json:"why"`
	Until time.Time `json:"until,omitzero"` // zero: until the cause is removed
}

// Placement explains where a container may be.
type Placement struct {
	CTID    string      `json:"ctid,omitempty"`
	Name    string      `json:"name,omitempty"`
	Node    string      `json:"node"`    // where it is, or would be made
	Text    string      `json:"text"`    // the decision in one line
	Scores  []NodeScore `json:"scores"`  // nodes that can take it, the best first; the first few
	Refused []Refusal   `json:"refused"` // why others can't, most frequent first
}

// NodeScore is a node that can take a container. The scores are what the placement adds to the cluster's objective: lower is better.
type NodeScore struct {
	Node   string  `json:"node"`
	Score  float64 `json:"score"`
	Heat   float64 `json:"heat,omitempty"`   // the part of it that is due to load above the high water
	Uneven int     `json:"uneven,omitempty"` // containers of the groups to spread that are in its domains already: compared first
}

// Refusal is one reason, and how many nodes it refuses.
type Refusal struct {
	Why   string `json:"why"`
	Count int    `json:"count"`
}
