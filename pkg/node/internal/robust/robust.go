// Package robust reads and empties the lists of robust mutexes that threads hold. When a thread ends, the kernel marks each of them as
// abandoned, also in a file. A thread that lives on in a dump has abandoned nothing.
package robust

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// head is struct robust_list_head.
type head struct{ First, Offset, Pending uint64 }

// maxEntries is as far as the kernel follows a list.
const maxEntries = 2048

// Head is the address of a 64-bit thread's list, 0 if it has none.
func Head(tid int) uint64 {
	var address, size uint64
	_, _, _ = unix.Syscall(unix.SYS_GET_ROBUST_LIST, uintptr(tid), uintptr(unsafe.Pointer(&address)), uintptr(unsafe.Pointer(&size)))
	return address
}

func peek[T any](tid int, address uint64) (v T, ok bool) {
	size := int(unsafe.Sizeof(v))
	local := []unix.Iovec{{Base: (*byte)(unsafe.Pointer(&v)), Len: uint64(size)}}
	n, _ := unix.ProcessVMReadv(tid, local, []unix.RemoteIovec{{Base: uintptr(address), Len: size}}, 0)
	return v, n == size
}

// Mutexes returns the addresses of those that a thread holds, or is taking or releasing.
func Mutexes(tid int, list uint64) (all []uint64) {
	const priorityInheriting = 1 // a flag in each pointer
	h, ok := peek[head](tid, list)
	if ok && h.Pending != 0 {
		all = append(all, h.Pending&^priorityInheriting+h.Offset)
	}
	for entry := h.First; ok && entry != list && len(all) <= maxEntries; entry, ok = peek[uint64](tid, entry&^priorityInheriting) {
		all = append(all, entry&^priorityInheriting+h.Offset)
	}
	return all
}

// Disown empties the lists of threads that stand still and will never run again.
func Disown(tids []int) (failed error) {
	for _, tid := range tids {
		if list := Head(tid); list != 0 && len(Mutexes(tid, list)) > 0 {
			if err := empty(tid, list); err != nil {
				failed = errors.Join(failed, fmt.Errorf("robust mutexes of thread %d: %w", tid, err))
			}
		}
	}
	return failed
}

func empty(tid int, list uint64) error {
	maps, err := proc.Maps(tid)
	if err != nil {
		return err
	}
	for m := range maps {
		if m.Shared() && m.Start <= list && list < m.End && m.Path != "/dev/zero (deleted)" {
			return fmt.Errorf("their list is in %q", m.Path)
		}
	}
	mem, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", tid), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer mem.Close()
	raw, _ := binary.Append(nil, binary.NativeEndian, head{First: list}) // it has a fixed size
	_, err = mem.WriteAt(raw, int64(list))
	return err
}
