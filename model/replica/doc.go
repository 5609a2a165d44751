// Package replica is a model of failover to a replica: three hosts, one container on local disks, its replica that may be moved, live
// migrations from their commit on, and hosts that are cut off at any moment.
//
// Every change of the record is the product's: failover.Choose, Back and Promote, and cluster.Container's ReplicateTo and ReplicaAfter. So is
// what becomes of an old copy (Keeps, Demotes). Files are sets of writes, and time passes only with a write. A host that is connected knows
// the record, and the masters know what it has: late messages and the stages of a lease are in model/failover and e2e/sim.
//
// After every transition these must hold:
//
//	P1  one copy runs at most
//	P2  no copy is deleted or overwritten that has a write which the survivor lacks
//	P3  a failover loses no more than the container allows
//	L   from every state there is a way to one running copy with nothing left open
//
// A [Mutant] takes one rule out; the tests show that each of them breaks one of these.
package replica
