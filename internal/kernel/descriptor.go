package kernel

import (
	"strconv"

	"golang.org/x/sys/unix"
)

// The way from a directory of /proc to the descriptors of its task.
const (
	procInode Field = "proc_inode.vfs_inode"
	procPID   Field = "proc_inode.pid"
	pidTasks  Field = "pid.tasks" // the first list has the one thread with this number
	taskLinks Field = "task_struct.pid_links"
	tableSize Field = "fdtable.max_fds"
)

// Descriptor is the state of an open file.
type Descriptor struct {
	Flags   int
	Signals bool // it has an owner, as by F_SETOWN
	Flocked bool // by any open file of its inode
	Locked  bool // likewise, in a range or by a lease
}

// DescriptorOf reads a descriptor of a thread of this host, and takes no reference to its file. It returns false if that is closed, or if
// [Prepare] has an error.
func DescriptorOf(tid, fd int) (Descriptor, bool) {
	v, err := loadView()
	if err != nil || len(v.missing) > 0 {
		return Descriptor{}, false
	}
	dir, err := unix.Open("/proc/"+strconv.Itoa(tid), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return Descriptor{}, false
	}
	defer unix.Close(dir)
	pid := v.along(v.outer(v.along(v.ownFile(dir), fileInode), procInode), procPID)
	link := v.along(pid, pidTasks)
	file := v.fileAt(v.outer(link, taskLinks), fd)
	return v.descriptor(file), file != 0 && v.along(pid, pidTasks) == link // else it has ended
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
		d.Flocked, d.Locked = has(locksWhole), has(locksRanges) || has(locksLeases)
	}
	return d
}
