// Package memory carries the memory of a container's processes to a store on the target, round after round: what a batch says, and when a
// round is complete.
//
//	source  Builder: Add ... -> Round.Send over any lane, side by side -> Round.End after the last one
//	target  Receiver: Apply (side by side) -> Store.Put;  End: the round is complete and what was sent
//
// A page comes at most once in a round, so its batches need no order. Zeros are not sent, nor are duplicates in a round that has [Originals].
// Nothing is believed of a batch: sizes, counts and order are checked before anything of it is used.
package memory
