package kernel

// A lock in the lists of an inode.
const (
	lockLink      Field = "file_lock_core.flc_list"
	lockFile      Field = "file_lock_core.flc_file"
	olderLockLink Field = "file_lock.fl_list" // before Linux 6.9
	olderLockFile Field = "file_lock.fl_file"
)

// Descriptor is the state of an open file.
type Descriptor struct {
	Flags   int
	Signals bool // it has an owner, as by F_SETOWN
	Flocked bool // by any open file of its inode
	Locked  bool // likewise, in a range or by a lease
	Leased  bool // likewise, by a lease
	Locks   int  // those of this open file, of all kinds; -1 if its inode has too many to look
}

// DescriptorOf reads a descriptor of a thread of this host, and takes no reference to its file. It returns false if that is closed, or if
// [Prepare] has an error.
func DescriptorOf(tid, fd int) (Descriptor, bool) {
	t, ok := TableOf(tid)
	if !ok {
		return Descriptor{}, false
	}
	defer t.Close()
	return t.Descriptor(fd)
}

// outer finds the structure that embeds a member.
func (v *view) outer(member address, f Field) address {
	return member - min(member, address(v.layout[f].offset))
}

func (v *view) ownFile(fd int) address { return v.fileAt(v.follow(ownTask, field{0, 8}), fd) }

func (v *view) fileAt(task address, fd int) address {
	table := v.follow(task, v.files, v.table)
	if uint64(fd) >= uint64(v.along(table, tableSize)) {
		return 0
	}
	return v.follow(table, v.descriptors, field{8 * uint64(fd), 8})
}

func (v *view) descriptor(file address) Descriptor {
	d := Descriptor{Flags: int(v.along(file, fileFlags))}
	if _, inline := v.layout[fileOwnerInline]; inline {
		d.Signals = v.along(file, fileOwnerInline) != 0
	} else {
		d.Signals = v.along(file, fileOwner, ownerPID) != 0
	}
	if locks := v.along(file, fileInode, inodeLocks); locks != 0 {
		has := func(list Field) bool { return v.along(locks, list) != locks+address(v.layout[list].offset) }
		d.Flocked, d.Leased = has(locksWhole), has(locksLeases)
		d.Locked, d.Locks = d.Leased || has(locksRanges), v.locksOf(file, locks)
	}
	return d
}

func (v *view) locksOf(file, context address) (own int) {
	link, holder := lockLink, lockFile
	if _, ok := v.layout[link]; !ok {
		link, holder = olderLockLink, olderLockFile
	}
	left := 32
	for _, list := range []Field{locksWhole, locksRanges, locksLeases} {
		head := context + address(v.layout[list].offset)
		for at := v.along(context, list); at != head; at = v.follow(at, field{0, 8}) {
			if left--; left < 0 { // or a lock was removed just then, and leads to itself
				return -1
			}
			if v.along(v.outer(at, link), holder) == file {
				own++
			}
		}
	}
	return own
}
