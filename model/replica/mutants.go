package replica

// Mutant is the protocol without one of its rules.
type Mutant string

// The mutants, with the rule that each lacks.
const (
	NoMutant      Mutant = ""
	NoFence       Mutant = "NoFence"       // the masters do not wait for the guard
	NothingKept   Mutant = "NothingKept"   // the dead owner's copy is discarded as after a migration
	OnlyOwnerKept Mutant = "OnlyOwnerKept" // the frozen source of a migration to it is destroyed as usual
	PassedNotKept Mutant = "PassedNotKept" // a replica whose host was silent at the failover is dropped
	OnlyNamedKept Mutant = "OnlyNamedKept" // so is one that the record had ceased to name
	AnyAge        Mutant = "AnyAge"        // the replica's age is not looked at
	DropUnsettled Mutant = "DropUnsettled" // a replica that the record does not name is dropped before the owner has the container
)
