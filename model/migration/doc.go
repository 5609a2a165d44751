// Package migration is a model of the protocol of migrations: two hosts, one container, migrations back and forth, and faults at any moment.
//
// What the masters decide is not modelled but called: [migrate.Next] and [migrate.Apply] work on the same records as in the product.
// What the agents do (pkg/migrate's Source and Target, pkg/node's orders) is written down here a second time, as transitions that take
// one durable step or one external action each, so that a crash can come between any two.
//
//	masters: record ---- directive ----> what an agent knows       messages may be late: an agent acts on what it heard last
//	         heard <---- report -------- host, copy, attempt
//
// In a stand-by restore the source thaws after an early dump, and after one that does not fit the target's twins. The target then holds new twins.
//
// After every transition these must hold:
//
//	I1  at most one copy answers: its tasks run, or are frozen without their network being cut off
//	I2  what runs, runs where the record says that the container is
//	I3  nothing runs on files or memory that are older than what somebody has already seen
//	I4  the newest files exist somewhere, and memory is lost only with the owner's host, or with the agent that held it after the commit
//	L   from every state there is a way to one running copy, nothing open, and nothing left behind
//
// A [Mutant] takes one rule out of the protocol; the tests show that each of them breaks one of these.
package migration
