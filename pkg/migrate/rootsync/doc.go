// Package rootsync copies a directory tree while processes change it, round after round, until little is left for the last round, in which
// nothing changes any more. It has no network: batches leave through a [Lane] and come in by Receiver.Apply; package rootcopy carries them.
//
//	Sender:    Round: look (everywhere, or where the Tracker says) -> batches over all lanes;  after a cut: Resume
//	Receiver:  Apply ... (side by side) -> EndRound -> Sync;                                  after a cut: Resume
//
// What makes it right:
//
//   - An entry counts as changed when any of dev, ino, mode, uid, gid, size, mtime, ctime, nlink, rdev differs from what was sent. A change of
//     content, owner, mode, links or xattrs always moves ctime, which no process can set back.
//   - A time stamp that is younger than one second at the start of its look proves nothing (more may have happened within the clock's tick), so
//     such an entry is looked at again in the next round.
//   - Files that a process has mapped shared and writable can change without a trace; the tracker names them and their content is compared.
//   - Files that vanish, grow or turn into something else while they are read are normal: the next round sees it.
//   - The index knows for each name in which batch it became what it is. After a cut, what came behind the last applied batch counts as never
//     sent.
//
// What makes it fast: small files go whole, hundreds in a batch; of large files only the blocks that differ from what was sent, found by XXH3
// with a secret seed, 4 KiB each where the index can afford it; a renamed large file keeps its content; holes cost nothing. Batches are applied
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
