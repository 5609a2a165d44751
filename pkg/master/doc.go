// Package master is one member of the masters: it serves the cluster API and the node sessions, and while it leads it runs the loops
// that bring the cluster to where the operators want it.
//
// This package only wires the parts under internal/ together; docs/architecture.md says what each owns. The API writes desired state,
// and controllers write observed state. Only transitions are stored; heartbeats, usage and progress are not.
//
// Sessions and controllers live for one leadership term and end with its context.
// A new leader knows nothing of the nodes, so it gives each a full lease before it says that one is silent. And a leader acknowledges a report only
// when the other masters have confirmed, after it came, that it led: a lease that its successor does not reckon with can't come from it.
//
// # Members
//
// A master joins without a vote, and the leader gives votes so that the number of voters is odd. Before a master takes part with
// its data directory, and again whenever it enters itself, the others compare what it says of it with what they know: a
// copy, an older state, an empty directory under a member's name, or one of another cluster is refused, and its process ends.
//
// # After a restore
//
// Records that were restored say nothing of the hosts any more. Containers are marked for adoption: nobody acts on one before the
// nodes' reports have shown where it is.
//
// # Orphans
//
// A copy is discarded (R6, by CTID and epoch) only if the records prove it dead: the container is owned elsewhere at a higher epoch
// and complete there, or it was destroyed at that epoch or later. Anything else that a node holds is left alone and shown.
package master
