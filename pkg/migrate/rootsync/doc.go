// Package rootsync copies a directory tree while processes change it, round after round, until little is left for the last round, in which
// nothing changes any more. It has no network: batches leave through a [Lane] and come in by Receiver.Apply; package rootcopy carries them.
//
//	Sender:    Round: look (everywhere, or where the Tracker says) -> batches over all lanes;  after a cut: Resume
//	Receiver:  Apply ... (side by side) -> EndRound -> Sync;                                  after a cut: Resume
//
// What makes it right:
//
//   - An entry is compared unless it is proven to be unchanged. proof.go decides that.
//   - Files that vanish, grow or turn into something else while they are read are normal: the next round sees it.
//   - The index knows for each name in which batch it became what it is. After a cut, what came behind the last applied batch counts as never
//     sent.
//
// What makes it fast: small files go whole, hundreds in a batch; of large files only the blocks that differ from what was sent, found by XXH3
// with a secret seed, 4 KiB each where the index can afford it; a renamed file keeps its content; holes cost nothing. Batches are applied
// in any order except where one says that it has to wait.
//
// The sender opens what it sends without following any symbolic link and takes everything it says from the opened file. The receiver trusts
// nothing: it works below one directory descriptor on a mount of its own (nodev, nosuid, noexec), resolves with openat2 (beneath, no links),
// makes device nodes only from a short list, and stops at the limits of the reservation. Both keep a digest of every batch.
//
// A [Standby] is a tree that the receiver has from an earlier transfer. It is updated in place, and an undo log takes it back to its last commit:
//
//	Receiver:  OpenReceiver -> List -> rounds -> Sync -> Commit -> rounds ...;  after a crash: Rollback -> DiscardUndo
//	Sender:    UseHashes -> Listed -> Round ... -> Capture -> Round ... -> Hashes
//
// Package fstree says what a tree contains. Symbolic links are copied as text, and a mount below the root is an error.
package rootsync
