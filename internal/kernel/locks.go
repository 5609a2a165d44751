package kernel

import (
	"iter"

	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"
)

const (
	// A lock in the lists of an inode.
	lockLink  Field = "file_lock_core.flc_list"
	lockFile  Field = "file_lock_core.flc_file"
	lockFlags Field = "file_lock_core.flc_flags"
	lockType  Field = "file_lock_core.flc_type"
	// The tree of an inode's mappings.
	inodePages   Field = "inode.i_mapping"
	pagesMapped  Field = "address_space.i_mmap.rb_root.rb_node"
	treeLeft     Field = "rb_node.rb_left"
	treeRight    Field = "rb_node.rb_right"
	mappingLink  Field = "vm_area_struct.shared.rb"
	mappingFile  Field = "vm_area_struct.vm_file"
	mappingSpace Field = "vm_area_struct.vm_mm"
	mappingStart Field = "vm_area_struct.vm_start"
)

// olderLockFields are the names before Linux 6.9.
var olderLockFields = map[Field]Field{
	lockLink: "file_lock.fl_list", lockFile: "file_lock.fl_file", lockFlags: "file_lock.fl_flags", lockType: "file_lock.fl_type",
}

func (l layout) addLocks(spec *btf.Spec) (missing []string) {
	for name, older := range olderLockFields {
		if f, ok := locate(spec, older); ok {
			l[name] = f
		} else {
			missing = append(missing, l.add(spec, name)...)
		}
	}
	return append(missing, l.add(spec, inodePages, pagesMapped, treeLeft, treeRight, mappingLink, mappingFile, mappingSpace, mappingStart)...)
}

// ID tells an open file or an address space from the others that exist at the same time.
type ID uint64

// locks yields those in some lists of an inode. If one is removed under it, it yields 0 and ends.
func (v *view) locks(inode address, lists ...Field) iter.Seq[address] {
	return func(yield func(address) bool) {
		context := v.along(inode, inodeLocks)
		for _, list := range lists {
			head := context + address(v.layout[list].offset)
			for at := v.along(context, list); context != 0 && at != head; {
				lock, next := v.outer(at, lockLink), v.follow(at, field{0, 8})
				if next == at || v.along(lock, lockFile, fileInode) != inode {
					lock = 0
				}
				if !yield(lock) || lock == 0 {
					return
				}
				at = next
			}
		}
	}
}

// locksOf is [Descriptor.Locks].
func (v *view) locksOf(file address) (own int) {
	left := 32
	for lock := range v.locks(v.along(file, fileInode), locksWhole, locksRanges, locksLeases) {
		if left--; left < 0 {
			return -1
		}
		if v.along(lock, lockFile) == file {
			own++
		}
	}
	return own
}

// Lock belongs to an open file, and not to a process.
type Lock struct {
	File            ID
	Flock, Excludes bool // else it is an OFD lock; else it is shared
}

// mostObjects ends a walk that a change has led astray.
const mostObjects = 1 << 20

// Inode is that of a file which this process keeps open while it is read. A list that changes meanwhile may be read in part.
type Inode struct {
	*view
	at address
}

// InodeOf returns false if [Prepare] has an error.
func InodeOf(fd int) (Inode, bool) {
	v, err := loadView()
	if err != nil || len(v.missing) > 0 {
		return Inode{}, false
	}
	return Inode{v, v.along(v.ownFile(fd), fileInode)}, true
}

// Locks lists them.
func (i Inode) Locks() (all []Lock) {
	const flock, ofOpenFile = 2, 1024 // FL_FLOCK and FL_OFDLCK
	left := mostObjects
	for lock := range i.locks(i.at, locksWhole, locksRanges) {
		if left--; left < 0 {
			break
		}
		if flags := i.along(lock, lockFlags); flags&(flock|ofOpenFile) != 0 {
			all = append(all, Lock{ID(i.along(lock, lockFile)), flags&flock != 0, i.along(lock, lockType) == unix.F_WRLCK})
		}
	}
	return all
}

// Mapped is where a mapping begins.
type Mapped struct {
	Space ID
	Start uint64
}

// Mappings tells through which open file each was made, for all processes of this host.
func (i Inode) Mappings() map[Mapped]ID {
	all := map[Mapped]ID{}
	todo := []address{i.along(i.at, inodePages, pagesMapped)}
	for left := 2 * mostObjects; len(todo) > 0 && left > 0; left-- {
		node := todo[len(todo)-1]
		if todo = todo[:len(todo)-1]; node != 0 {
			mapping := i.outer(node, mappingLink)
			all[Mapped{ID(i.along(mapping, mappingSpace)), uint64(i.along(mapping, mappingStart))}] = ID(i.along(mapping, mappingFile))
			todo = append(todo, i.along(node, treeLeft), i.along(node, treeRight))
		}
	}
	return all
}

// SpaceOf is the address space of a thread of this host; 0 if it has ended.
func SpaceOf(tid int) ID {
	t, ok := TableOf(tid)
	if !ok {
		return 0
	}
	defer t.Close()
	return ID(t.along(t.task(), taskMemory))
}
