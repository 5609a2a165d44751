package kernel

// Descriptor is the state of an open file.
type Descriptor struct {
	File    ID
	Flags   int
	Offset  int64
	Signals bool // it has an owner, as by F_SETOWN
	Flocked bool // by any open file of its inode
	Locked  bool // likewise, in a range or by a lease
	Leased  bool // likewise, by a lease
	Locks   int  // those of this open file, of all kinds; -1 if its inode has too many to look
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
	d := Descriptor{File: ID(file), Flags: int(v.along(file, fileFlags)), Offset: int64(v.along(file, fileOffset))}
	if _, inline := v.layout[fileOwnerInline]; inline {
		d.Signals = v.along(file, fileOwnerInline) != 0
	} else {
		d.Signals = v.along(file, fileOwner, ownerPID) != 0
	}
	if locks := v.along(file, fileInode, inodeLocks); locks != 0 {
		has := func(list Field) bool { return v.listed(locks, list) }
		d.Flocked, d.Leased = has(locksWhole), has(locksLeases)
		d.Locked, d.Locks = d.Leased || has(locksRanges), v.locksOf(file)
	}
	return d
}
