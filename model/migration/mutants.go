package migration

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// Mutant is the protocol without one of its rules.
type Mutant uint8

// The mutants, with the rule that each lacks.
const (
	NoMutant             Mutant = iota
	ReleaseWhenHeld             // R2: the target runs it as soon as it stands
	DestroyWhenShipped          // R10: the source destroys once everything is sent
	ThawOnTimeout               // R3: the source thaws when it has waited for long enough
	ThawOnStaleRecord           // R3: the source thaws because the record, as it knows it, does not say committed
	ThawAtRestart               // R3: a restarted agent thaws what it finds frozen
	ThawAfterVote               // R3: the source thaws for new twins although it has voted
	VoteWithoutAttempt          // R4: a vote does not say for which attempt
	AcceptAnyStream             // R7: the target takes a stream of another attempt in
	AttemptNotJournalled        // R7: the agent writes nothing down
	RestoreAfterRelease         // R9: images are kept on disk, and restored again although it has run since
	RollBackAfterCommit         // R11: the leader gives it back to the source when the target is late
	FreezeWithoutFence          // R12: the network is not cut off before the freeze
	CommitOnStoredVote          // the target's vote need not be repeated by its present session
	CommitOnOneVote             // R1: that of a target which has only reserved is enough
	EpochDuringMigration        // R1: a host's boot gives the container a new epoch although a migration is open
	mutants
)

// mutateChange changes what the leader has decided.
func (x *protocol) mutateChange(ch *migrate.Change, m cluster.Migration, d decision) *migrate.Change {
	to := d.heard[other(d.rec.source)]
	switch x.mutant {
	case CommitOnStoredVote:
		if m.Phase == cluster.PhaseSwitch && m.From.Step == cluster.SourceShipped && m.To.Step == cluster.TargetHeld {
			return &migrate.Change{To: cluster.PhaseCommitted}
		}
	case CommitOnOneVote:
		if m.Phase == cluster.PhaseSwitch && (to.step == tgtPrepared || to.step == tgtHeld) && to.id == d.rec.migration {
			return &migrate.Change{To: cluster.PhaseCommitted}
		}
	case RollBackAfterCommit:
		if m.Phase == cluster.PhaseCommitted && d.timing == late && m.To.Step != cluster.TargetRunning {
			return &migrate.Change{To: rollBack}
		}
	}
	return ch
}

// rollBack is a phase that the product does not have.
const rollBack cluster.Phase = "roll back"

func (m Mutant) String() string {
	return [...]string{"NoMutant", "ReleaseWhenHeld", "DestroyWhenShipped", "ThawOnTimeout", "ThawOnStaleRecord", "ThawAtRestart", "ThawAfterVote", "VoteWithoutAttempt", "AcceptAnyStream", "AttemptNotJournalled", "RestoreAfterRelease", "RollBackAfterCommit", "FreezeWithoutFence", "CommitOnStoredVote", "CommitOnOneVote", "EpochDuringMigration"}[m]
}
