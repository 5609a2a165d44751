package memtrack

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const pageSize = 4096

// PAGEMAP_SCAN, from include/uapi/linux/fs.h.
const (
	pagemapScan = 0xc0606610

	scanProtect      = 1 << 0 // PM_SCAN_WP_MATCHING
	scanCheckProtect = 1 << 1 // PM_SCAN_CHECK_WPASYNC: EPERM where that can't be done

	isProtectable = 1 << 0 // PAGE_IS_WPALLOWED
	isWritten     = 1 << 1
	isFile        = 1 << 2
	isPresent     = 1 << 3
	isSwapped     = 1 << 4
	isZero        = 1 << 5
	isGuard       = 1 << 8 // since 6.15, where also isSwapped
)

type scanArg struct {
	size, flags     uint64
	start, end      uint64
	walkEnd         uint64
	vec, vecLen     uint64
	maxPages        uint64
	inverted, mask  uint64
	anyOf, returned uint64
}

type pageRegion struct{ start, end, categories uint64 }

// scanner scans the page table of one process.
type scanner struct {
	pagemap *os.File
	vec     []pageRegion
}

// newScanner opens the page table of the program that a process runs now. Close its pagemap.
func newScanner(pid int, vec []pageRegion) (*scanner, error) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/pagemap", pid))
	if err != nil {
		return nil, err
	}
	return &scanner{pagemap: f, vec: vec}, nil
}

func (s *scanner) scan(a scanArg, each func(r pageRegion)) error {
	a.size, a.vec, a.vecLen = uint64(unsafe.Sizeof(a)), uint64(uintptr(unsafe.Pointer(&s.vec[0]))), uint64(len(s.vec))
	for a.start < a.end {
		n, _, errno := unix.Syscall(unix.SYS_IOCTL, s.pagemap.Fd(), pagemapScan, uintptr(unsafe.Pointer(&a)))
		if errno == unix.EINTR {
			continue
		}
		if errno != 0 {
			return errno
		}
		for _, r := range s.vec[:n] {
			each(r)
		}
		if a.walkEnd <= a.start {
			return nil
		}
		a.start = a.walkEnd
	}
	return nil
}

// own selects the pages that a dump would have: the process's own, and neither a file's nor the page of zeros.
func own(start, end uint64) scanArg {
	return scanArg{start: start, end: end, inverted: isFile | isZero, mask: isFile | isZero, anyOf: isPresent | isSwapped, returned: isPresent}
}

// tells returns an error if this kernel can't scan page tables, or does not know these categories.
func tells(categories uint64) error {
	f, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return err
	}
	defer f.Close()
	s := &scanner{pagemap: f, vec: make([]pageRegion, 1)}
	a := own(pageSize, 2*pageSize)
	a.returned |= categories
	return s.scan(a, func(pageRegion) {})
}

// CanWatch returns an error if this kernel has no PAGEMAP_SCAN: a [Tracker] then watches nobody, and is sure of nothing.
func CanWatch() error {
	if err := tells(isPresent); err != nil {
		return fmt.Errorf("PAGEMAP_SCAN, which Linux has from 6.7 on: %w", err)
	}
	return nil
}

// guards is isGuard if this kernel can tell of guards.
var guards = sync.OnceValue(func() uint64 {
	if tells(isGuard) != nil {
		return 0
	}
	return isGuard
})

// guardsAreTold is false on kernels that have guards and don't tell them from pages that were swapped out.
var guardsAreTold = sync.OnceValue(func() bool {
	if guards() != 0 {
		return true
	}
	page, err := unix.Mmap(-1, 0, pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(page) }()
	const guardInstall = 102 // MADV_GUARD_INSTALL
	return errors.Is(unix.Madvise(page, guardInstall), unix.EINVAL)
})

// count tells how many pages a selects, up to a limit. After an error it is none.
func (s *scanner) count(a scanArg, limit uint64) (pages uint64) {
	a.maxPages = limit
	a.size, a.vec, a.vecLen = uint64(unsafe.Sizeof(a)), uint64(uintptr(unsafe.Pointer(&s.vec[0]))), min(limit, uint64(len(s.vec)))
	n, _, errno := unix.Syscall(unix.SYS_IOCTL, s.pagemap.Fd(), pagemapScan, uintptr(unsafe.Pointer(&a)))
	if errno != 0 {
		return 0
	}
	for _, r := range s.vec[:n] {
		pages += (r.end - r.start) / pageSize
	}
	return pages
}

// protectable tells whether the mapping's pages are under our userfaultfd. One without pages is not.
func (s *scanner) protectable(m mapping) bool {
	a := own(m.start, m.end)
	a.mask |= isProtectable
	return s.count(a, 1) > 0
}

// mapping is a private mapping of a process, by addresses.
type mapping struct {
	start, end uint64
	// watchable: anonymous, since the kernel marks pages of files for other reasons, too; and not code, into which CRIU writes for a moment.
	watchable bool
	file      bool // a sleeper's, and watchable all the same
	next      bool // no other mapping is between this one and the one before it in the list
}

// mappings lists the private ones that a dump has pages of.
func mappings(pid int) (all []mapping, err error) {
	maps, err := proc.Maps(pid)
	next := false
	for m := range maps {
		if dumped(m) {
			all = append(all, mapping{start: m.Start, end: m.End, watchable: m.Inode == "0" && m.Permissions[2] != 'x', next: next})
		}
		next = dumped(m)
	}
	return all, err
}

func dumped(m proc.Mapping) bool {
	return !m.Shared() && !strings.HasPrefix(m.Path, "[v") && m.Path != "[uprobes]"
}
