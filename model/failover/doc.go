// Package failover is a model of leases, fencing and fail-over: two hosts, one container with high availability on a disk that both reach, and
// faults at any moment.
//
// Time is a lease's: it is valid, over (the guard freezes), over for the time of grace (the guard kills), and over for so long that the masters
// count on all that. Time goes on only when the guard has done its part in time, which is the assumption that docs/failures.md names.
//
// A live migration is here from its commit on: what comes before is in model/migration.
//
// When a container of a silent host is started elsewhere (pkg/failover, cluster.Takeover), and what guard and agent do at the end of a lease and under
// the next one (guard.Judge, guard.MayGoOn), is not modelled but called.
//
// After every transition these must hold:
//
//	F1  tasks of the container are alive on one host at most: frozen ones count, for what they had written may still reach the disk
//	F2  it runs where the record says that it is
//	F3  nothing runs with an older epoch, or with older memory, than the disk has seen
//	L   from every state there is a way to one running copy
//
// A [Mutant] takes one rule out; the tests show that each of them breaks one of these.
package failover
