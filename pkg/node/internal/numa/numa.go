// Package numa moves the pages of restored processes to the nodes that their memory policies name.
//
// A restore fills memory before it sets the policies, and on whichever node it runs. To move the pages then would lengthen the freeze.
package numa

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const (
	stripe   = 2 << 20          // of interleaved memory: a huge page
	patience = 30 * time.Minute // with pages that are still to come
	maxNode  = 1023
)

// Settle places the memory of the processes that pids lists, each when its lazy restore has ended.
func Settle(pids func() ([]int, error)) error {
	if online, _ := proc.ReadFile("/sys/devices/system/node/online"); len(parseNodes(online)) < 2 {
		return nil
	}
	done := map[int]bool{}
	for deadline := time.Now().Add(patience); ; time.Sleep(2 * time.Second) {
		all, _ := pids() // the container has left
		waiting := false
		for _, pid := range all {
			if done[pid] {
				continue
			}
			lazy, err := place(pid, time.Now().Before(deadline))
			if err != nil && err != unix.ESRCH && err != unix.EINVAL { // it has exited
				return fmt.Errorf("move the pages of process %d: %w", pid, err)
			}
			done[pid], waiting = !lazy, waiting || lazy
		}
		if !waiting {
			return nil
		}
	}
}

func place(pid int, patient bool) (lazy bool, _ error) {
	text, _ := proc.Read(pid, "numa_maps") // it has exited
	regions := map[uint64]region{}
	for line := range strings.Lines(text) {
		if r := parseRegion(line); len(r.nodes) > 0 {
			regions[r.start] = r
		}
	}
	if len(regions) == 0 {
		return false, nil
	}
	all, err := proc.Smaps(pid)
	if err != nil {
		return false, unix.ESRCH
	}
	for m := range all {
		r, ok := regions[m.Start]
		switch {
		case !ok:
		case patient && strings.Contains(m.Details, " um"):
			lazy = true
		case r.misplaced():
			if err := r.move(pid, m); err != nil {
				return false, err
			}
		}
	}
	return lazy, nil
}

// region is a line of numa_maps.
type region struct {
	start       uint64
	nodes       []int32 // of its policy; none: any
	interleaved bool
	pages       map[int32]uint64 // by node
	total       uint64
}

func parseRegion(line string) (r region) {
	address, rest, _ := strings.Cut(line, " ")
	r.start, _ = strconv.ParseUint(address, 16, 64)
	rest = strings.Replace(strings.TrimPrefix(rest, "weighted "), "prefer (many)", "prefer", 1)
	policy, counts, _ := strings.Cut(rest, " ")
	_, nodes, _ := strings.Cut(policy, ":")
	if r.nodes = parseNodes(nodes); len(r.nodes) == 0 {
		return r
	}
	r.interleaved, r.pages = strings.HasPrefix(policy, "interleave"), map[int32]uint64{}
	for field := range strings.FieldsSeq(counts) { // the kernel escapes blanks and equal signs in a path
		var node int32
		var pages uint64
		if n, _ := fmt.Sscanf(field, "N%d=%d", &node, &pages); n == 2 {
			r.pages[node], r.total = pages, r.total+pages
		}
	}
	return r
}

// parseNodes reads a list such as "0-1,4".
func parseNodes(list string) (nodes []int32) {
	for span := range strings.SplitSeq(strings.TrimSpace(list), ",") {
		from, to, isRange := strings.Cut(span, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 16)
		last, err2 := strconv.ParseUint(to, 10, 16)
		for node := first; err1 == nil && err2 == nil && node <= min(last, maxNode); node++ {
			nodes = append(nodes, int32(node))
		}
	}
	return nodes
}

// misplaced tells whether pages lie outside of the policy's nodes, or an interleaved node has less than three quarters of its share.
func (r region) misplaced() bool {
	var inside uint64
	share := r.total / uint64(len(r.nodes))
	for _, node := range r.nodes {
		inside += r.pages[node]
		if r.interleaved && share >= stripe/uint64(os.Getpagesize()) && r.pages[node] < share/4*3 {
			return true
		}
	}
	return inside < r.total
}

// move goes through a mapping until it has met all its pages. It gives up on the far end of a reservation that is nearly empty.
func (r region) move(pid int, m proc.Mapping) error {
	const batch, sparsest = 4096, 256
	page, flags, origin := uint64(os.Getpagesize()), mpolMove, uint64(0)
	if strings.HasSuffix(m.Permissions, "s") { // all processes that map it must choose alike
		flags, origin = mpolMoveAll, m.Start-m.Offset
	}
	end := min(m.End, m.Start+max(r.total, batch)*sparsest*page)
	addresses, nodes, status := make([]uint64, 0, batch), make([]int32, 0, batch), make([]int32, batch)
	for at, met := m.Start, uint64(0); at < end && met < r.total; {
		for addresses = addresses[:0]; at < end && len(addresses) < batch; at += page {
			addresses = append(addresses, at)
		}
		if err := movePages(pid, addresses, nil, status, 0); err != nil {
			return err
		}
		wrong := addresses[:0]
		nodes = nodes[:0]
		for i, address := range addresses {
			if status[i] < 0 {
				continue
			}
			met++
			if node := r.nodes[(address-origin)/stripe%uint64(len(r.nodes))]; status[i] != node && (r.interleaved || !slices.Contains(r.nodes, status[i])) {
				wrong, nodes = append(wrong, address), append(nodes, node)
			}
		}
		if err := movePages(pid, wrong, nodes, status, flags); err != nil {
			return err
		}
	}
	return nil
}

// Flags of move_pages(2).
const (
	mpolMove    = 2
	mpolMoveAll = 4
)

// movePages only asks where the pages are if nodes is nil. A page that is busy stays.
func movePages(pid int, addresses []uint64, nodes, status []int32, flags int) error {
	if len(addresses) == 0 {
		return nil
	}
	_, _, errno := unix.Syscall6(unix.SYS_MOVE_PAGES, uintptr(pid), uintptr(len(addresses)), uintptr(unsafe.Pointer(&addresses[0])),
		uintptr(unsafe.Pointer(unsafe.SliceData(nodes))), uintptr(unsafe.Pointer(&status[0])), uintptr(flags))
	if errno != 0 {
		return errno
	}
	return nil
}
