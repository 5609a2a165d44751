// Package recovery is a model of faults that do not end: three hosts and one container on local disks. In any state a host may die for good.
// Hosts are also cut off, lose their disk, get it late or lose track of time; the masters are restored; and an operator gives orders that a
// host may not hear.
//
// What exists (takeover.List), how the container goes on (takeover.Start, package failover), when it counts as guarded, and what becomes of
// each copy (takeover.Gate) are the product's. The agents, the stages of a migration and the search after a restore are modelled. A host
// starts the container by the last record that it has heard, and the masters know what a connected host has.
//
// After every transition these must hold:
//
//	W1  one copy runs at most
//	W2  no copy is deleted or overwritten unless a host that exists has all of its writes
//	L   without further faults, and without the dead host, commands lead to a running container if any whole copy exists
//
// A [Mutant] takes one rule out; the tests show that each of them breaks one of these.
package recovery

// Mutant is the protocol without one of its rules.
type Mutant string

// The mutants, with what each does wrong.
const (
	NoMutant      Mutant = ""
	StopBelieved  Mutant = "StopBelieved"  // a container that was told to stop needs no confirmation of its guard
	LackBelieved  Mutant = "LackBelieved"  // one report that a host lacks the container permits a failover
	OnlyOffline   Mutant = "OnlyOffline"   // a host that reports keeps its container
	OnlyReplicas  Mutant = "OnlyReplicas"  // no other copy can be started
	AwaitsAll     Mutant = "AwaitsAll"     // restored masters wait for every host
	SourceTrusted Mutant = "SourceTrusted" // a migration's source is deleted since its target had the container once
)
