package mappings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// DropFreed has the kernel reclaim the pages that a running process has given back with MADV_FREE. A restore would make ordinary pages of
// them, which count against the memory limit for good. The kernel itself keeps each that was written since, so no race loses one.
func DropFreed(ctx context.Context, pid int) error {
	err := dropFreed(ctx, pid)
	if carry.Gone(err) && !errors.Is(err, errNoFlags) {
		return nil
	}
	return err
}

var errNoFlags = errors.New("the flags of pages are unknown")

func dropFreed(ctx context.Context, pid int) error {
	if sum, err := proc.Read(pid, "smaps_rollup"); err != nil || proc.Bytes(sum, "LazyFree") == 0 {
		return err
	}
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return os.NewSyscallError("pidfd_open", err)
	}
	defer unix.Close(pidfd)
	flags, err := os.Open("/proc/kpageflags")
	if err != nil {
		return errors.Join(errNoFlags, err)
	}
	defer flags.Close()
	s := new(space)
	if s.pagemap, err = os.Open(fmt.Sprintf("/proc/%d/pagemap", pid)); err != nil {
		return err
	}
	defer s.pagemap.Close()
	smaps, err := proc.Smaps(pid)
	if err != nil {
		return err
	}
	for m := range smaps {
		const negligible = 64 // so small a part is not worth a look at every page
		if proc.Bytes(m.Details, "LazyFree") <= proc.Bytes(m.Details, "Anonymous")/negligible {
			continue
		}
		const step = uint64(len(s.buf)) * memory.PageSize
		for at := m.Start; at < m.End; at = (at + step) / step * step { // huge pages stay in one piece
			freed, err := freedRuns(flags, at, s.entries(at, min(m.End, (at+step)/step*step)))
			for _, run := range freed {
				err = cmp.Or(err, pageOut(pidfd, run))
			}
			if err = cmp.Or(ctx.Err(), err); err != nil {
				return err
			}
		}
	}
	return nil
}

// Bits of an entry in /proc/kpageflags.
const anonymous, swapBacked, compoundTail = 1 << 12, 1 << 14, 1 << 16

// freedRuns finds the freed pages among the entries from an address on. To page out the others too would send them to swap.
func freedRuns(flags *os.File, at uint64, entries []uint64) (runs []bounds, err error) {
	var buf [512]uint64
	freed := false // the page before
	for i := 0; i < len(entries); {
		if entries[i]&(present|ofFile) != present {
			i, freed = i+1, false
			continue
		}
		n := 1
		for n < len(buf) && i+n < len(entries) && entries[i+n] == entries[i]+uint64(n) {
			n++
		}
		if _, err := flags.ReadAt(unsafe.Slice((*byte)(unsafe.Pointer(&buf[0])), 8*n), int64(entries[i]&frame*8)); err != nil {
			return nil, errors.Join(errNoFlags, err)
		}
		for j, f := range buf[:n] {
			// Older kernels mark only the head of a huge page as backed by swap.
			freed = f&(anonymous|swapBacked) == anonymous && (f&compoundTail == 0 || freed && i+j > 0 && entries[i+j-1]&frame+1 == entries[i+j]&frame)
			switch page := at + uint64(i+j)*memory.PageSize; {
			case !freed:
			case len(runs) > 0 && runs[len(runs)-1].end == page:
				runs[len(runs)-1].end += memory.PageSize
			default:
				runs = append(runs, bounds{page, page + memory.PageSize})
			}
		}
		i += n
	}
	return runs, nil
}

func pageOut(pidfd int, run bounds) error {
	iovec := [2]uintptr{uintptr(run.start), uintptr(run.end - run.start)}
	_, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(pidfd), uintptr(unsafe.Pointer(&iovec)), 1, unix.MADV_PAGEOUT, 0, 0)
	if errno == 0 || errno == unix.ENOMEM || errno == unix.EINVAL { // it has been unmapped or locked meanwhile
		return nil
	}
	return os.NewSyscallError("process_madvise", errno)
}
