package kernel

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"
)

// What counts the references to memory that has no name.
const (
	fileEntry    Field = "file.f_path.dentry"
	entryCount   Field = "dentry.d_lockref.count" // its open files
	fileCount    Field = "file.f_count"           // descriptors, also in flight, and mappings
	fileFurther  Field = "file.f_ref"             // from Linux 6.13 on: one less
	inodeWriters Field = "inode.i_writecount"     // its files that were opened for writing, by a path
)

func (v *view) findHolders(spec *btf.Spec) (err error) {
	if len(v.layout.add(spec, fileEntry, entryCount, inodeWriters)) > 0 || len(v.layout.add(spec, fileCount, fileFurther)) != 1 {
		return errors.New("this kernel counts the references to a file in an unknown way")
	}
	v.areas, err = v.loadAreas(spec)
	return err
}

func (v *view) references(file address) uint64 {
	if _, ok := v.layout[fileFurther]; ok {
		return uint64(v.along(file, fileFurther)) + 1
	}
	return uint64(v.along(file, fileCount))
}

// Holders are all mappings of anonymous shared memory or of a memfd, at a time when nothing else led to it.
type Holders struct {
	view    *view
	areas   map[Mapping]area
	inode   address
	writers address
}

// OnlyHolders fails unless the memory that f is open on has no other open file than f and those of these mappings, and only the mappings hold theirs.
// Each must begin at offset 0. From then on a further mapping can only be a copy of one of them, or come from a link in /proc. Keep f open.
func OnlyHolders(f *os.File, mappings []Mapping) (*Holders, error) {
	v, err := loadView()
	if err != nil {
		return nil, err
	}
	if v.noHolders != nil {
		return nil, v.noHolders
	}
	if !copiesShow.Load() {
		if err := v.tryCopies(); err != nil {
			return nil, fmt.Errorf("try out how this kernel copies mappings: %w", err)
		}
		copiesShow.Store(true)
	}
	return v.holders(f, mappings)
}

var errOtherHolders = errors.New("something else holds the memory")

// holders reads the mappings before the counts, and those of the files before the count of files. A reference that is passed on meanwhile
// therefore shows in a later count, or in [Holders.Unchanged].
func (v *view) holders(f *os.File, mappings []Mapping) (*Holders, error) {
	own := v.ownFile(int(f.Fd()))
	h := &Holders{view: v, areas: map[Mapping]area{}, inode: v.along(own, fileInode)}
	h.writers = v.along(h.inode, inodeWriters)
	entry, seen, uses := v.along(own, fileEntry), map[area]bool{}, map[address]uint64{}
	for _, m := range mappings {
		a, err := v.area(m)
		if err != nil {
			return nil, err
		}
		if file := address(a.File); seen[a] || a.Offset != 0 || file == own || v.along(file, fileEntry) != entry {
			return nil, fmt.Errorf("process %d has another mapping at %#x", m.Pid, m.Start)
		}
		h.areas[m], seen[a] = a, true
		uses[address(a.File)]++
	}
	for file, n := range uses {
		if v.references(file) != n {
			return nil, errOtherHolders
		}
	}
	if entry == 0 || int(v.along(entry, entryCount)) != len(uses)+1 || v.along(h.inode, inodeWriters) != h.writers {
		return nil, errOtherHolders
	}
	return h, nil
}

// Unchanged tells whether none of the mappings has been changed, removed or copied since, and the memory is open for writing as often as then. It
// does not see a file that was opened through /proc and is closed again; inotify does.
func (h *Holders) Unchanged() bool {
	for m, then := range h.areas {
		if now, err := h.view.area(m); err != nil || now != then {
			return false
		}
	}
	return h.view.along(h.inode, inodeWriters) == h.writers
}

// copiesShow tells that tryCopies has succeeded.
var copiesShow atomic.Bool

// tryCopies copies a mapping of this process in both ways, and expects each to show. No interface of the kernel promises that.
func (v *view) tryCopies() error {
	size := uintptr(os.Getpagesize())
	at, err := unix.MmapPtr(-1, 0, nil, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	defer func() { _ = unix.MunmapPtr(at, size) }() // cannot fail
	m := Mapping{os.Getpid(), uint64(uintptr(at)), uint64(uintptr(at) + size)}
	f, err := os.Open(fmt.Sprintf("/proc/self/map_files/%x-%x", m.Start, m.End))
	if err != nil {
		return err
	}
	defer f.Close()
	h, err := v.holders(f, []Mapping{m})
	if err != nil {
		return err
	}
	var second unsafe.Pointer
	if second, err = unix.MremapPtr(at, 0, nil, size, unix.MREMAP_MAYMOVE); err != nil {
		return err
	}
	_, err = v.holders(f, []Mapping{m})
	unseen := err == nil || h.Unchanged()
	if err := unix.MunmapPtr(second, size); err != nil || unseen {
		return errors.Join(err, errors.New("a copy by mremap does not show"))
	}
	if h, err = v.holders(f, []Mapping{m}); err != nil {
		return err
	}
	// Only for a new user namespace does Go copy the address space. The child ends at once: a directory cannot be executed.
	_, err = syscall.ForkExec("/", nil, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER}})
	if h.Unchanged() {
		return fmt.Errorf("a copy by fork does not show: %w", err)
	}
	return nil
}
