// Package rootcopy copies a directory tree from one agent to another over gRPC: the streams, their number, compression, the limit of the
// rate, and going on after a cut. What is sent is the work of package rootsync.
//
//	sender     Open -> Round(running) ... -> Round(final) -> Sync -> Close;  after ErrBroken: Connect, and the next round sends the rest
//	receiver   Server, or for whoever has more to say on the first stream: Taker.Open, Taker.Lane, Taker.Close
//
// A replica is a transfer without an end: Round, then Confirm or Capture, again and again, to a Taker with a [Keeper].
//
// Volumes are further trees of the same transfer: each round covers all of them.
//
// One stream carries rounds in order; further ones carry only batches. Each has a connection of its own, so that encryption, reading and
// writing are the work of as many cores.
package rootcopy
