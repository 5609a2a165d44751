package kernel

import (
	"math/bits"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	// The way from a directory of /proc to the descriptors of its task.
	procInode Field = "proc_inode.vfs_inode"
	procPID   Field = "proc_inode.pid"
	pidTasks  Field = "pid.tasks" // the first list has the one thread with this number
	taskLinks Field = "task_struct.pid_links"
	tableSize Field = "fdtable.max_fds"
	tableUsed Field = "fdtable.open_fds"
	// The way from a file to the root of its task.
	taskPlaces  Field = "task_struct.fs"
	rootMount   Field = "fs_struct.root.mnt"
	rootName    Field = "fs_struct.root.dentry"
	mountParent Field = "mount.mnt_parent"
	mountPoint  Field = "mount.mnt_mountpoint"
)

var tableFields = []Field{procInode, procPID, pidTasks, taskLinks, tableSize, tableUsed, taskPlaces, rootMount, rootName, mountParent, mountPoint}

// Table is the descriptors of a thread of this host. Its methods take no reference to an open file.
type Table struct {
	*view
	dir int // in /proc; it keeps pid from being freed
	pid address
}

// TableOf returns false if the thread has ended, or if [Prepare] has an error.
func TableOf(tid int) (Table, bool) {
	v, err := loadView()
	if err != nil || len(v.missing) > 0 {
		return Table{}, false
	}
	dir, err := unix.Open("/proc/"+strconv.Itoa(tid), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return Table{}, false
	}
	return Table{v, dir, v.along(v.outer(v.along(v.ownFile(dir), fileInode), procInode), procPID)}, true
}

// Close ends the use of t.
func (t Table) Close() { unix.Close(t.dir) }

// task is 0 once it has ended.
func (t Table) task() address { return t.outer(t.along(t.pid, pidTasks), taskLinks) }

// Slot is an open descriptor.
type Slot struct {
	FD int
	// Lockable: it is a regular file or a directory, and has been locked since the kernel has read it in.
	Lockable bool
}

// Each visits the open descriptors in ascending order, until visit returns false. It returns false if the thread ends before that.
func (t Table) Each(visit func(Slot) bool) bool {
	const batch = 1024
	var slots []Slot
	for first := uint64(0); ; {
		task := t.task()
		table := t.follow(task, t.files, t.table)
		size := uint64(t.along(table, tableSize))
		slots = t.read(slots[:0], table, first, min(size, first+batch))
		switch {
		case task == 0:
			return false
		case t.task() != task || t.follow(task, t.files, t.table) != table:
			continue // it has grown, and the old one may be freed
		}
		for _, s := range slots {
			if !visit(s) {
				return true
			}
		}
		if first += batch; first >= size {
			return true
		}
	}
}

func (t Table) read(all []Slot, table address, first, end uint64) []Slot {
	used, files := t.along(table, tableUsed), t.follow(table, t.descriptors)
	for ; first < end; first += 64 {
		for word := t.number(used, field{first / 8, 8}); word != 0; word &= word - 1 {
			fd := first + uint64(bits.TrailingZeros64(word))
			if inode := t.follow(files, field{8 * fd, 8}, t.inode); inode != 0 { // else it is closed, or only reserved, as during an accept
				all = append(all, Slot{int(fd), t.lockable(inode)})
			}
		}
	}
	return all
}

func (t Table) lockable(inode address) bool {
	if t.along(inode, inodeLocks) == 0 {
		return false
	}
	kind := t.along(inode, inodeMode) & unix.S_IFMT
	return kind == unix.S_IFREG || kind == unix.S_IFDIR
}

// Descriptor returns false for one that is closed.
func (t Table) Descriptor(fd int) (Descriptor, bool) {
	task := t.task()
	file := t.fileAt(task, fd)
	return t.descriptor(file), file != 0 && t.task() == task
}

// Locate opens the file of a descriptor with O_PATH, by its name. The result has the very same mount and directory entry. The error is EBADF for a
// descriptor that is closed meanwhile. Others tell that the name does not lead there, or not without asking the file system.
func (t Table) Locate(fd int) (located int, err error) {
	root, err := unix.Openat(t.dir, "root", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(root)
	const cached = 0x20 // RESOLVE_CACHED
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_SYMLINKS | cached}
	task := t.task()
	want := t.placeOf(t.fileAt(task, fd))
	path := t.path(want, place{t.along(task, taskPlaces, rootMount), t.along(task, taskPlaces, rootName)})
	if want.name == 0 || t.placeOf(t.fileAt(task, fd)) != want { // the memory may be another file's by now
		return -1, unix.EBADF
	}
	for range 3 { // any change of the host's mounts disturbs the search
		if located, err = unix.Openat2(root, path, &how); err != unix.EAGAIN {
			break
		}
	}
	if err == nil && t.placeOf(t.ownFile(located)) != want {
		unix.Close(located)
		return -1, unix.ENOENT
	}
	return located, err
}

// place is the kernel's struct path.
type place struct{ mount, name address }

func (v *view) placeOf(file address) place {
	return place{v.along(file, fileMount), v.along(file, fileName)}
}

// path is empty if at is not below root, or too far.
func (v *view) path(at, root place) (path string) {
	const mostSteps = 64
	for range mostSteps {
		switch at.name {
		case root.name:
			if at.mount == root.mount {
				return "." + path
			}
		case 0:
			return ""
		}
		if mount := v.outer(at.mount, mountOuter); at.name == v.along(at.mount, mountRoot) {
			at = place{v.along(mount, mountParent) + address(v.layout[mountOuter].offset), v.along(mount, mountPoint)}
		} else {
			path, at.name = "/"+v.name(at.name, unix.NAME_MAX+1)+path, v.along(at.name, nameParent)
		}
	}
	return ""
}
