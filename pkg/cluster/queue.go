package cluster

// Priority orders the migration queue: higher ones start first.
type Priority int

// The priorities of a migration.
const (
	PriorityRebalance  Priority = -1
	PriorityManual     Priority = 0
	PriorityEvacuation Priority = 1
)

// JobFailover is the [Migration.Job] of a move that makes room for a failover, or mends a rule that one has broken.
const JobFailover = "failover"

// MigrationLimits cap how many migrations each node takes part in at a time.
type MigrationLimits struct {
	Inbound  int `json:"inbound"`
	Outbound int `json:"outbound"`
}

// DefaultMigrationLimits apply until an administrator sets others.
var DefaultMigrationLimits = MigrationLimits{Inbound: 2, Outbound: 2}

const (
	// SettingMigration is the name of the [Setting] that has the [MigrationLimits].
	SettingMigration = "migration"
	// MaxMigrationLimit is the highest value of either limit.
	MaxMigrationLimit = 64
)

// Waiting reports whether m is queued for a transfer slot or for its switchover. The container runs meanwhile, and no deadline applies.
func (m Migration) Waiting() bool {
	return m.Phase == PhasePending || m.Phase == PhaseCopy && m.From.Step == SourceCopied
}

// MayBeFrozen reports whether, by the record alone, the container may be frozen now.
func (m Migration) MayBeFrozen() bool {
	if !Live(m.Mode) {
		return false
	}
	switch m.Phase {
	case PhaseSwitch:
		return true
	case PhaseCommitted:
		return m.To.Step != TargetRunning
	case PhaseAborting:
		return m.From.Step == SourceCopied || m.From.Step == SourceShipped
	}
	return false
}
