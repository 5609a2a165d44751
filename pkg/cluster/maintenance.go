package cluster

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// DrainState is where a node stands in planned maintenance. Empty: it is in service.
type DrainState string

// The drain states.
const (
	NodeDraining   DrainState = "draining"
	NodeDrained    DrainState = "drained"    // safe to power off
	NodeIncomplete DrainState = "incomplete" // its evacuation has ended, but containers still depend on it
	NodeRestoring  DrainState = "restoring"
)

// OutOfService reports whether an evacuation has cordoned the node.
func (s DrainState) OutOfService() bool { return s != "" && s != NodeRestoring }

// NodeMaintenance links a node to its [Maintenance] jobs.
type NodeMaintenance struct {
	State DrainState `json:"state,omitempty"`
	Job   string     `json:"job,omitempty"` // the latest
	// Evacuations are the jobs that a restore undoes.
	Evacuations []string `json:"evacuations,omitempty"`
}

// Fallback says what happens to a container that cannot migrate live.
type Fallback string

// The fallback policies.
const (
	FallbackRefuse  Fallback = "refuse"  // the job does not start
	FallbackLeave   Fallback = "leave"   // the container stays and keeps running
	FallbackRestart Fallback = "restart" // it is stopped, and started on another node
	FallbackStop    Fallback = "stop"    // it is stopped until the node is restored
)

// Validate accepts the policies and the empty default.
func (f Fallback) Validate() error {
	switch f {
	case "", FallbackRefuse, FallbackLeave, FallbackRestart, FallbackStop:
		return nil
	}
	return &InvalidError{"fallback", string(f), "not a policy", "use refuse, leave, restart or stop"}
}

// Limits of one maintenance job.
const (
	MaxMaintenanceNodes = 32
	MaxMaintenanceMoves = 1000
	minMaintenanceRate  = 64 << 10
)

// MaintenanceOptions apply to a whole job.
type MaintenanceOptions struct {
	Fallback     Fallback            `json:"fallback,omitempty"`
	Overrides    map[string]Fallback `json:"overrides,omitempty"` // by CTID
	MaxDowntime  time.Duration       `json:"max_downtime,omitempty"`
	BWLimit      uint64              `json:"bwlimit,omitempty"` // bytes per second, shared by the moves in flight
	Parallel     int                 `json:"parallel,omitempty"`
	Deadline     time.Duration       `json:"deadline,omitempty"` // from the start
	KeepSessions bool                `json:"keep_sessions,omitempty"`
	Reason       string              `json:"reason,omitempty"`
	// NoMakeRoom forbids moves of other containers, and Relax names the rules that the job may break. Since [Format5].
	NoMakeRoom bool       `json:"no_make_room,omitempty"`
	Relax      []RuleKind `json:"relax,omitempty"`
	// Audit is [Migration.Audit] for each live move. Since [Format5].
	Audit bool `json:"audit,omitempty"`
	// NoRetain: an evacuated node keeps no copies of its containers, not even as their replicas. Since [Format5].
	NoRetain bool `json:"no_retain,omitempty"`
	// Throttle is [Migration.Throttle] for each live move. Since [Format5]: a job that was made before never throttles.
	Throttle bool `json:"throttle,omitempty"`
	// IgnoreHealth: it neither waits for health checks nor pauses for their results. Since [Format6].
	IgnoreHealth bool `json:"ignore_health,omitempty"`
	// Twins is [Migration.Twins] for each live move. Since [Format6].
	Twins *bool `json:"twins,omitempty"`
}

func (o MaintenanceOptions) clone() MaintenanceOptions {
	if o.Overrides = maps.Clone(o.Overrides); o.Twins != nil {
		o.Twins = new(*o.Twins)
	}
	return o
}

// Validate returns an [InvalidError] for the first bad option.
func (o MaintenanceOptions) Validate() error {
	switch {
	case o.MaxDowntime < 0:
		return &InvalidError{"max-downtime", o.MaxDowntime.String(), "negative", "for example 200ms"}
	case o.Deadline < 0:
		return &InvalidError{"deadline", o.Deadline.String(), "negative", "for example 1h"}
	case o.Parallel < 0 || o.Parallel > MaxMigrationLimit:
		return &InvalidError{"parallel", strconv.Itoa(o.Parallel), "out of range", "use 1 to " + strconv.Itoa(MaxMigrationLimit)}
	case o.BWLimit > 0 && o.BWLimit < minMaintenanceRate:
		return &InvalidError{"bwlimit", strconv.FormatUint(o.BWLimit, 10), "less than 64K per second", "give a unit, as in 50M"}
	case len(o.Reason) > 1024:
		return &InvalidError{"reason", o.Reason, "longer than 1024 bytes", "shorten it"}
	case len(o.Overrides) > MaxMaintenanceMoves:
		return &InvalidError{"fallback", strconv.Itoa(len(o.Overrides)), "too many overrides", "use 'set --fallback' on the containers"}
	}
	for _, f := range o.Overrides {
		if err := f.Validate(); err != nil {
			return err
		}
	}
	for _, k := range o.Relax {
		if err := k.Validate(); err != nil {
			return err
		}
	}
	return o.Fallback.Validate()
}

// MaintenanceKind is the direction of a job.
type MaintenanceKind string

// The kinds of a maintenance job.
const (
	Evacuation  MaintenanceKind = "evacuate"
	Restoration MaintenanceKind = "restore"
	Rehearsal   MaintenanceKind = "rehearse" // of an evacuation. Since [Format5]
)

// The modes of a restore.
const (
	RestoreToOrigin  = "to-origin"
	RestoreRebalance = "rebalance"
	RestoreSkip      = "skip"
)

// JobPlanned is the state of an evacuation that is stored but not applied.
const JobPlanned JobState = "planned"

// Maintenance is the record of an evacuation or a restore. Since [Format4].
type Maintenance struct {
	ID      string             `json:"id"`
	Kind    MaintenanceKind    `json:"kind"`
	Nodes   []string           `json:"nodes"`
	Options MaintenanceOptions `json:"options"`
	Rolling string             `json:"rolling,omitempty"` // the [Rolling] that started it

	State  JobState `json:"state"`
	Paused bool     `json:"paused,omitempty"`
	// Abort is set while a cancelled or overdue job waits for its last migrations.
	Abort    MaintenanceAbort `json:"abort,omitzero"`
	Reason   string           `json:"reason,omitempty"` // why it failed, was cancelled or cannot be applied
	Warnings []string         `json:"warnings,omitempty"`
	Moves    []PlannedMove    `json:"moves"`
	Starts   []PlannedStart   `json:"starts,omitempty"`
	Gateways []GatewayMove    `json:"gateways,omitempty"` // since [Format5]

	Created time.Time `json:"created"`
	Started time.Time `json:"started,omitzero"`
	Changed time.Time `json:"changed"`

	Diagnostic         Diagnostic   `json:"diagnostic,omitzero"` // of Reason
	WarningDiagnostics []Diagnostic `json:"warning_diagnostics,omitempty"`
}

// MaintenanceAbort says since when a job is ending early, and in which state it will end.
type MaintenanceAbort struct {
	State JobState  `json:"state"`
	Since time.Time `json:"since"`
}

// Summary names the job as the command that starts it.
func (m Maintenance) Summary() string {
	nodes := strings.Join(m.Nodes, ",")
	if m.Kind == Rehearsal {
		return "evacuate " + nodes + " --rehearse"
	}
	return string(m.Kind) + " " + nodes
}

// Count returns how many moves are in one of the states.
func (m Maintenance) Count(states ...MoveState) (n int) {
	for i := range m.Moves {
		if slices.Contains(states, m.Moves[i].State) {
			n++
		}
	}
	return n
}

// Clone returns a deep copy.
func (m Maintenance) Clone() Maintenance {
	m.Nodes, m.Warnings, m.Moves, m.Starts = slices.Clone(m.Nodes), slices.Clone(m.Warnings), slices.Clone(m.Moves), slices.Clone(m.Starts)
	m.Gateways, m.WarningDiagnostics = slices.Clone(m.Gateways), slices.Clone(m.WarningDiagnostics)
	m.Options = m.Options.clone()
	for i := range m.Moves {
		m.Moves[i].Tried = slices.Clone(m.Moves[i].Tried)
	}
	return m
}

// MoveState is where one container stands in a job.
type MoveState string

// The states of a move.
const (
	MoveBlocked  MoveState = "blocked" // it keeps the plan from being applied
	MovePending  MoveState = "pending" // capacity is reserved on its target
	MoveRunning  MoveState = "running"
	MoveDone     MoveState = "moved"
	MoveFellBack MoveState = "fell-back" // restarted or stopped, as its policy says
	MoveFailed   MoveState = "failed"
	MoveLeft     MoveState = "left"
	MoveGone     MoveState = "destroyed" // by someone else, meanwhile

	MoveRehearsed MoveState = "rehearsed" // it would have moved
	MoveSkipped   MoveState = "skipped"   // it could not be rehearsed
)

// Open reports whether the job still has work to do on the move.
func (s MoveState) Open() bool { return s == MovePending || s == MoveRunning }

// PlannedMove is one container's part of a [Maintenance].
type PlannedMove struct {
	CTID     string    `json:"ctid"`
	Name     string    `json:"name,omitempty"`
	From     string    `json:"from"`
	To       string    `json:"to,omitempty"`
	Mode     string    `json:"mode,omitempty"`     // auto, restart or cold
	Fallback Fallback  `json:"fallback,omitempty"` // restart or stop, once that policy applies
	State    MoveState `json:"state"`
	Reason   string    `json:"reason,omitempty"`
	// Displaced: an earlier evacuation brought it to From, so From is not its origin.
	Displaced bool `json:"displaced,omitempty"`
	// Stage: it starts when all moves of lower stages have ended. Since [Format5], like the next two.
	Stage int `json:"stage,omitempty"`
	// RoomFor is set if the container is not one of the job's own: it makes room for that CTID or goes with it, or returns from having done so.
	RoomFor string `json:"room_for,omitempty"`
	// Relaxed are the rules that it breaks on its target. The list is replaced, never changed.
	Relaxed []RuleKind `json:"relaxed,omitempty"`
	// OneWay: it moves live, and could not return live. Since [Format6].
	OneWay bool `json:"one_way,omitempty"`

	Estimate MoveCost `json:"estimate,omitzero"`
	Actual   MoveCost `json:"actual,omitzero"`

	Migration    string    `json:"migration,omitempty"` // the latest attempt
	Committed    bool      `json:"committed,omitempty"` // the container has changed its node
	Tried        []string  `json:"tried,omitempty"`     // the target of each failed attempt
	RetryAt      time.Time `json:"retry_at,omitzero"`
	RefusedSince time.Time `json:"refused_since,omitzero"`
	StopGen      uint64    `json:"stop_gen,omitempty"` // RunGen of the job's stop order
	// Diagnostic is that of Reason. Since [Format6].
	Diagnostic Diagnostic `json:"diagnostic,omitzero"`
}

// MoveCost is the estimated or measured cost of a move.
type MoveCost struct {
	Bytes    uint64        `json:"bytes"`
	Downtime time.Duration `json:"downtime"`
}

// PlannedStart is a container that an evacuation stopped and a restore starts again.
type PlannedStart struct {
	CTID   string   `json:"ctid"`
	State  JobState `json:"state"`
	Reason string   `json:"reason,omitempty"`

	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Reason
}

// MaintenanceStatus is a job with its live progress. It is not stored.
type MaintenanceStatus struct {
	Maintenance
	NodeStates map[string]DrainState `json:"node_states"`
	Progress   float64               `json:"progress"`      // 0 to 1, weighted by estimated bytes
	ETA        time.Duration         `json:"eta,omitempty"` // 0: unknown
	InFlight   []MoveProgress        `json:"in_flight,omitempty"`
	// Replicas are the CTIDs whose replica ages while a node is off, and Retained those of which it keeps a copy for the way back; by node.
	Replicas map[string][]string `json:"replicas,omitempty"`
	Retained map[string][]string `json:"retained,omitempty"`
	// Diagnostics has [Node.GatewayDiagnostic] for each node.
	Diagnostics []Diagnostic `json:"diagnostics,omitempty"`
	// Incomplete says what a plan that can be started would leave undone, so that its job would end as failed.
	Incomplete string `json:"incomplete,omitempty"`
}

// MoveProgress is the live progress of one migration.
type MoveProgress struct {
	CTID       string `json:"ctid"`
	From       string `json:"from"`
	To         string `json:"to"`
	Phase      Phase  `json:"phase"`
	What       string `json:"what,omitempty"`
	DoneBytes  uint64 `json:"done_bytes"`
	TotalBytes uint64 `json:"total_bytes"`
	RateBPS    uint64 `json:"rate_bps"`
}
