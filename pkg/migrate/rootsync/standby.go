package rootsync

import "github.com/vzcluster/vzcluster/proto/vzpb"

// Standby describes a tree that is updated in place.
type Standby struct {
	// Hashes is the tree's cache, which the receiver keeps current.
	Hashes *Hashes
	// Undo is the path of a new log, outside the tree, for [Rollback]; empty: none. Its last name must be one that no sender can guess.
	Undo string
	// Room, which may be nil, is asked before bytes are written to the tree or the log.
	Room func(bytes uint64) error
}

// OpenReceiver is [NewReceiver], but keeps what is in root. [Receiver.List] has to follow.
func OpenReceiver(root string, limits Limits, s Standby) (*Receiver, error) {
	r, err := openReceiver(root, limits)
	if err != nil {
		return nil, err
	}
	r.hashes, r.disk = s.Hashes, s.Room
	r.undo = r.newUndo(s.Undo)
	r.rest = r.undo == nil // an earlier receiver may have left files that are not durable
	return r, nil
}

// Commit makes the tree the base of the log next, and discards the present one. Before that, call Sync, and durably note that the present log
// must not be rolled back. If CheckInodes fails afterwards, end the round again, and commit that too.
func (r *Receiver) Commit(next string) (err error) {
	if r.Pinned() {
		err = unpin(r.root, r.undo.path, r.hashes)
	}
	if r.undo.close(); r.undo != nil && err == nil {
		err = removeLog(r.undo.path)
	}
	r.room.revoke()
	r.undo, r.hashes.recent = r.newUndo(next), map[uint64]struct{}{}
	return err
}

// abandon takes out of the cache what a rollback will change, perhaps within the same tick of the clock.
func (r *Receiver) abandon() {
	if r.undo == nil {
		return
	}
	r.undo.close()
	for ino := range r.hashes.recent {
		delete(r.hashes.files, ino)
	}
}

// prepare checks the room for a batch, and logs what it will destroy, so that one sync does for all its entries. What that misses, because an
// entry depends on an earlier one, is logged when the entry is applied.
func (r *Receiver) prepare(b *vzpb.TreeBatch, entries []*vzpb.TreeEntry) error {
	if r.disk != nil {
		if err := r.disk(uint64(b.DataSize) + uint64(len(entries))*blockBytes); err != nil {
			return err
		}
	}
	if r.undo != nil {
		a := r.applier(nil)
		defer a.close()
		a.rehearsal = true
		for _, e := range entries {
			_ = a.entry(e)
		}
	}
	return nil
}
