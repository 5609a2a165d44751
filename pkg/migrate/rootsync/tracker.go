package rootsync

import "context"

// Tracker tells what may have changed in a tree since it was last asked: with one, a round costs as much as there are changes, without
// one it costs a look at every file. One user at a time.
type Tracker interface {
	// Changed returns what may have changed since the last call (the first: since the tracker was made), and starts anew. Everything that
	// was done to the tree before the call is in it.
	Changed(ctx context.Context) (Dirty, error)
	// Close ends the tracking.
	Close() error
}

// Dirty is what may have changed. All paths are relative to the tree's root, with '/' between names; "" is the root itself. Any order,
// duplicates, and names and inodes that do not exist any more are allowed.
//
// A directory is named by where it is now. While processes run, it may have moved again since, and then a name's parent is unknown to who
// asked: the next call has the move.
type Dirty struct {
	Names []string // look at this name again: content, metadata, existence. Not at what is below it.
	Trees []string // look at this name and at everything below it: a directory that was moved to here

	// Inodes are files, no directories, by their inode number on the root's file system: look again at every name that is known for them.
	// The kernel names a changed file by the name through which it was opened, which may have been removed since, may be outside of the tree,
	// or may never have existed (O_TMPFILE). Files that are mapped shared and writable, or were at the last call, are here too: no store to
	// them is reported.
	Inodes []uint64
	// Open are files that some process may have open for writing, like Inodes; but once they were written back, their times tell of each change.
	Open []uint64
	// Subvolumes has those two for files with another device number than the root's, by that number: each btrfs subvolume has its own.
	Subvolumes map[uint64]Subvolume

	Lost   bool   // everything must be looked at; the lists are not complete, and any file may be open
	Reason string // why it was lost
}

// Subvolume is as [Dirty.Inodes] and [Dirty.Open].
type Subvolume struct{ Inodes, Open []uint64 }

func (d Dirty) inodes(rootDev uint64) (changed, open []inode) {
	add := func(dev uint64, s Subvolume) {
		for _, i := range s.Inodes {
			changed = append(changed, inode{dev, i})
		}
		for _, i := range s.Open {
			open = append(open, inode{dev, i})
		}
	}
	add(rootDev, Subvolume{d.Inodes, d.Open})
	for dev, s := range d.Subvolumes {
		add(dev, s)
	}
	return changed, open
}
