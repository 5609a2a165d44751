package cluster

import (
	"strings"
	"time"
)

// Phase is where a migration stands. Only the leader writes it, through [Migration.Move].
type Phase string

// The phases of a migration; see the package comment for the edges.
const (
	PhasePending   Phase = "pending"
	PhasePrepare   Phase = "prepare"
	PhaseCopy      Phase = "copy"
	PhaseSwitch    Phase = "switch"
	PhaseCommitted Phase = "committed"
	PhaseDone      Phase = "done"
	PhaseAborting  Phase = "aborting"
	PhaseFailed    Phase = "failed"
)

var phaseEdges = map[Phase][]Phase{
	PhasePending:   {PhasePrepare, PhaseAborting},
	PhasePrepare:   {PhaseCopy, PhaseAborting},
	PhaseCopy:      {PhaseSwitch, PhaseAborting},
	PhaseSwitch:    {PhaseCommitted, PhaseAborting},
	PhaseCommitted: {PhaseDone},
	PhaseAborting:  {PhaseFailed},
}

// Decided tells whether the owner is settled for ever: no other outcome is possible.
func (p Phase) Decided() bool {
	return p == PhaseCommitted || p == PhaseDone || p == PhaseAborting || p == PhaseFailed
}

// SourceStep is what the source agent reports of its part. Steps only go forward, as ordered here.
type SourceStep string

// The steps of a source.
const (
	SourceNone      SourceStep = ""
	SourcePrepared  SourceStep = "prepared"  // it can be dumped, and the versions fit
	SourceCopied    SourceStep = "copied"    // the stop rule is content with the rounds so far
	SourceShipped   SourceStep = "shipped"   // VOTE: frozen and fenced, everything is on the target. May no longer decide alone
	SourceThawed    SourceStep = "thawed"    // after the verdict abort: it runs on
	SourceDestroyed SourceStep = "destroyed" // after Done: the copy is gone
)

// TargetStep is what the target agent reports of its part.
type TargetStep string

// The steps of a target.
const (
	TargetNone      TargetStep = ""
	TargetPrepared  TargetStep = "prepared"  // room is reserved, the attempt is journalled
	TargetHeld      TargetStep = "held"      // VOTE: restored and held before its first instruction
	TargetRunning   TargetStep = "running"   // after the verdict commit: released
	TargetDiscarded TargetStep = "discarded" // after the verdict abort: nothing is left
)

var sourceOrder = []SourceStep{SourceNone, SourcePrepared, SourceCopied, SourceShipped, SourceThawed, SourceDestroyed}
var targetOrder = []TargetStep{TargetNone, TargetPrepared, TargetHeld, TargetRunning, TargetDiscarded}

// Side is one agent's part of a migration's record; the leader copies it from that agent's reports and nobody else's.
type Side[S ~string] struct {
	Step   S           `json:"step"`
	Digest string      `json:"digest,omitempty"` // of the manifest, with the vote
	Error  string      `json:"error,omitempty"`
	Stages []StageTime `json:"stages,omitempty"`
	// Diagnostic is that of Error. Since [Format6].
	Diagnostic Diagnostic `json:"diagnostic,omitzero"`
}

// StageTime is one timed stage, by the wall clock of the side that reports it.
type StageTime struct {
	Stage    string        `json:"stage"`
	Start    time.Time     `json:"start"`
	Duration time.Duration `json:"duration"`
}

// MigrationStats are the figures of one migration.
type MigrationStats struct {
	RootfsBytes uint64 `json:"rootfs_bytes"`
	RootfsFiles uint64 `json:"rootfs_files"`
	FinalBytes  uint64 `json:"final_bytes"` // rootfs bytes of the last round, under freeze
	ImageBytes  uint64 `json:"image_bytes"` // CRIU's images. They have the memory only if it was not copied beforehand
	Rounds      int    `json:"rounds"`
	// Way is how it went: one of [Modes], but never auto; Why says why it did not go better: why
	// memory was not copied beforehand, or why it stood still for longer than wished.
	Way          string        `json:"way,omitempty"`
	Why          string        `json:"why,omitempty"`
	MemoryRounds int           `json:"memory_rounds,omitempty"` // the last one under freeze included
	MemoryBytes  uint64        `json:"memory_bytes,omitempty"`  // of all rounds, after compression
	MemoryFinal  uint64        `json:"memory_final,omitempty"`  // of the last one, before compression
	MemoryRate   uint64        `json:"memory_rate,omitempty"`   // bytes per second that went over, before compression
	MemoryDirty  uint64        `json:"memory_dirty,omitempty"`  // bytes per second that the container wrote to meanwhile, a page written twice counted once
	MemoryLate   uint64        `json:"memory_late,omitempty"`   // bytes that came when the container ran already
	Widened      int           `json:"widened,omitempty"`       // how many streams memory took in the end, if it needed more than at first
	Throttled    float64       `json:"throttled,omitempty"`     // the share of its CPU time that the container was left with in the end; 0: all
	Expected     time.Duration `json:"expected,omitempty"`      // what the source, right before the freeze, expected of Frozen; 0: nothing
	Frozen       time.Duration `json:"frozen"`                  // from freeze at the source to release at the target, by the wall clock
	// Lost says why the container had to be started anew from its disk after the commit, though its processes were to come along; empty: it was not.
	Lost       string `json:"lost,omitempty"`
	MemoryLost uint64 `json:"memory_lost,omitempty"` // bytes that were left behind for ever, if that was why
	// NotStarted: the container is at its target, and could not be started there; Lost says why. Stored from [Format5] on.
	NotStarted bool `json:"not_started,omitempty"`
	// PreCopy is stored from [Format4] on. It is replaced, never changed.
	PreCopy *PreCopy `json:"precopy,omitempty"`
	// Work is what Expected was made of. Stored from [Format5] on.
	Work FreezeWork `json:"work,omitzero"`
	// IdentityWarning is the source's warning of [CodeIdentityChanges]. Stored from [Format6] on.
	IdentityWarning string `json:"identity_warning,omitempty"`
	// Twins is how many processes were restored ahead, and only brought up to date. NoTwins says why none were, if they were wanted. EarlyPause is the
	// longest freeze before the last. All three are stored from [Format6] on.
	Twins      int           `json:"twins,omitempty"`
	NoTwins    string        `json:"no_twins,omitempty"`
	EarlyPause time.Duration `json:"early_pause,omitempty"`
}

// FreezeWork is what a source has found to do under the freeze. The estimate is the sum, after [Prediction.Factor] has scaled State, and Memory by at most 2.
type FreezeWork struct {
	Tasks    uint64        `json:"tasks"`              // processes and threads
	State    time.Duration `json:"state"`              // for tasks, mappings, descriptors and mounts
	Memory   time.Duration `json:"memory,omitempty"`   // for memory that is compared or copied even if nothing writes to it
	Transfer time.Duration `json:"transfer,omitempty"` // for the last changes, and for deleted open files
	// Twinned takes the place of State in a freeze with twins; 0: none were considered. Stored from [Format6] on.
	Twinned time.Duration `json:"twinned,omitempty"`
}

// PreCopy lists the rounds that were sent while the container ran.
type PreCopy struct {
	Rounds []CopyRound `json:"rounds"`
}

// CopyRound is one round of files or of memory, by the source's clock.
type CopyRound struct {
	Kind     string        `json:"kind"` // files or memory
	Start    time.Time     `json:"start"`
	Duration time.Duration `json:"duration"`
	Bytes    uint64        `json:"bytes"` // before compression
}

// Moved is how many bytes have gone from host to host.
func (s MigrationStats) Moved() uint64 {
	return s.RootfsBytes + s.ImageBytes + s.MemoryBytes + s.MemoryLate
}

// Late tells whether memory comes when the container runs already: until the target has all of it, the source is needed.
func (m Migration) Late() bool { return m.Stats.Way == ModePostCopy }

// Lost tells whether the container is where it was to go, or farther, but had to be started anew from its disk, or could not be started.
func (m Migration) Lost() bool { return m.Phase == PhaseDone && m.Stats.Lost != "" }

// Migration is the record of one attempt to move a container. Its ID is the attempt's name everywhere.
type Migration struct {
	ID      string `json:"id"` // decimal digits
	CTID    string `json:"ctid"`
	Source  string `json:"source"`
	Target  string `json:"target"`
	Epoch   Epoch  `json:"epoch"` // of the container when the attempt was planned
	Mode    string `json:"mode"`
	BWLimit uint64 `json:"bwlimit,omitempty"` // bytes per second
	// MaxDowntime: the container is not frozen if it is expected to stand still for longer; 0: [Migration.Downtime] is only aimed at.
	MaxDowntime time.Duration `json:"max_downtime,omitempty"`
	Downtime    time.Duration `json:"downtime,omitempty"` // the cluster's; 0: none
	Throttle    bool          `json:"throttle,omitempty"` // it may be given less CPU time for that
	PostCopy    bool          `json:"postcopy,omitempty"` // it may go that way if nothing else helps
	Phase       Phase         `json:"phase"`
	Reason      string        `json:"reason,omitempty"` // why it was aborted, what is in its way, or what was lost by it
	Deadline    time.Time     `json:"deadline"`         // of the phase; past it the leader aborts, or after the commit raises an alarm
	// Reserved is what the target must keep free for it; counted by the scheduler on both sides while the migration is open.
	Reserved Resources `json:"reserved"`
	// SourceBoot and TargetBoot are the boots of the two hosts in which the attempt was planned: another boot means that what
	// that side had in memory is lost.
	SourceBoot string           `json:"source_boot,omitempty"`
	TargetBoot string           `json:"target_boot,omitempty"`
	From       Side[SourceStep] `json:"from"`
	To         Side[TargetStep] `json:"to"`
	Stats      MigrationStats   `json:"stats"`
	// Plan is the rebalancing plan that it belongs to, empty if an operator asked for it. Predicted is what it was expected to cost.
	Plan      string     `json:"plan,omitempty"`
	Predicted Prediction `json:"predicted,omitzero"`
	// NoWayBack is why the container could not return live. Only a dry run has it.
	NoWayBack string `json:"no_way_back,omitempty"`
	// Priority and Job, the ID of the job that ordered it, are stored from Format4 on.
	Priority Priority `json:"priority,omitempty"`
	Job      string   `json:"job,omitempty"`
	// CloseSessions: the source warns and closes open exec sessions instead of refusing. From Format4 on.
	CloseSessions bool `json:"close_sessions,omitempty"`
	// Storage, if not nil, is where the commit puts all the container's volumes: see [Spec.OnStorage]. From Format5 on.
	Storage *string `json:"storage,omitempty"`
	// Audit: the agents compare the frozen source with the held target before they vote. From Format5 on, like the next two.
	Audit bool `json:"audit,omitempty"`
	// Rehearse: it is aborted where it would be committed, and WouldCommit says that it has come so far.
	Rehearse    bool `json:"rehearse,omitempty"`
	WouldCommit bool `json:"would_commit,omitempty"`
	// Standby: both agents know replicas, and one of them has or will keep a standby copy. What the target has of the container is not sent.
	// From Format5 on.
	Standby bool `json:"standby,omitempty"`
	// Twins, if not nil, turns the stand-by restore of its processes on or off. From Format6 on.
	Twins *bool `json:"twins,omitempty"`
	// Retain: the source's copy becomes [Replica.Retained]. Only with Standby.
	Retain bool `json:"retain,omitempty"`
	// Vacate: it becomes not even the replica. Only with Standby.
	Vacate bool `json:"vacate,omitempty"`
	// KeepGoal: the container is not frozen if its estimate exceeds Downtime. Unlike MaxDowntime it has no margin, and ends no freeze that
	// has begun. From Format5 on.
	KeepGoal bool `json:"keep_goal,omitempty"`
	// Health is checked in phase done, which is not closed before the result. From Format6 on.
	Health MoveHealth `json:"health,omitzero"`
	// Closed: both sides have cleaned up (or one is offline and will when it returns); the container's lock is off.
	Closed  bool      `json:"closed"`
	Created time.Time `json:"created"`
	Changed time.Time `json:"changed"`
	// Diagnostic is that of Reason, if a code says more than the phase. Since [Format6].
	Diagnostic Diagnostic `json:"diagnostic,omitzero"`
}

// Rehearsed tells whether it is a rehearsal that has passed: it would have been committed, and the container goes on at its source.
func (m Migration) Rehearsed() bool {
	return m.WouldCommit && m.Closed && m.From.Step == SourceThawed && m.Stats.Lost == ""
}

// Outcome is its phase for people. A rehearsal ends in [PhaseFailed] whether or not it passes.
func (m Migration) Outcome() string {
	switch {
	case m.Rehearsed():
		return "rehearsed"
	case m.Rehearse && m.Phase == PhaseFailed:
		return "rehearsal-failed"
	}
	return string(m.Phase)
}

// ForMaintenance tells whether an evacuation, a restore or a rolling job has ordered it.
func (m Migration) ForMaintenance() bool {
	return strings.HasPrefix(m.Job, "maintenance/") || strings.HasPrefix(m.Job, "rolling/")
}

// The modes of a migration.
const (
	ModeAuto     = "auto"
	ModeStopCopy = "stopcopy"
	ModePreCopy  = "precopy"
	ModePostCopy = "postcopy" // what is written to memory while it is copied comes when the container runs at the target: if the source dies then, its memory is lost
	ModeRestart  = "restart"  // the container is stopped, and started anew at the target
	ModeCold     = "cold"     // it does not run, and only its files move
)

// Modes are all of them.
var Modes = []string{ModeAuto, ModePreCopy, ModeStopCopy, ModePostCopy, ModeRestart, ModeCold}

// Live tells whether a migration of that mode takes the container's processes along.
func Live(mode string) bool { return mode != ModeRestart && mode != ModeCold }
