package memtrack

import (
	"fmt"
	"io"
	"os"
	"slices"
	"unsafe"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Before Linux 6.7 a kernel has one number to say of each page where a process may have one, and nothing of what has changed.
const (
	entryPresent = 1 << 63
	entrySwapped = 1 << 62
	entryFile    = 1 << 61 // of a file that is mapped private, as long as the process has not written to it

	listEntries = 8 << 10
)

// To list a page that is not there takes a 256th of what it takes to copy one.
const emptiness = 256

// list names all pages that a dump would have. Pages of zeros that were only read are among them.
func list(pid int, p *Process) error {
	maps, err := mappings(pid)
	if err == nil {
		maps, err = inhabited(pid, maps)
	}
	if err != nil {
		return err
	}
	pagemap, err := os.Open(fmt.Sprintf("/proc/%d/pagemap", pid))
	if err != nil {
		return err
	}
	defer pagemap.Close()
	entries := make([]uint64, listEntries)
	for _, m := range maps {
		if err := p.list(pagemap, m, entries); err != nil {
			return err
		}
	}
	return nil
}

// list adds the pages of one mapping.
func (p *Process) list(pagemap io.ReaderAt, m mapping, entries []uint64) error {
	const size = 8
	raw := unsafe.Slice((*byte)(unsafe.Pointer(&entries[0])), len(entries)*size)
	for at := m.start; at < m.end; {
		n, err := pagemap.ReadAt(raw[:min(uint64(len(raw)), (m.end-at)/pageSize*size)], int64(at/pageSize*size))
		if n < size {
			return err // the end of a process that has ended
		}
		for _, e := range entries[:n/size] {
			if e&(entryPresent|entrySwapped) != 0 && e&entryFile == 0 {
				p.changed(at, at+pageSize, false)
			}
			at += pageSize
		}
	}
	return nil
}

// inhabited leaves out mappings that are all but empty: some programs reserve terabytes. What little they have comes with the dump.
func inhabited(pid int, maps []mapping) ([]mapping, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return nil, err
	}
	var all, resident, space uint64
	if _, err := fmt.Sscan(string(b), &all, &resident); err != nil {
		return nil, fmt.Errorf("memory of process %d: %w", pid, err)
	}
	for _, m := range maps {
		space += (m.end - m.start) / pageSize
	}
	if space/8 <= resident { // the kernel would have to look at each page to tell what is where, with the process unable to map memory meanwhile
		return maps, nil
	}
	smaps, err := proc.Smaps(pid)
	if err != nil {
		return nil, err
	}
	has := map[uint64]uint64{}
	for m := range smaps {
		has[m.Start] = proc.Bytes(m.Details, "Rss", "Swap", "Private_Hugetlb", "Shared_Hugetlb")
	}
	return slices.DeleteFunc(maps, func(m mapping) bool {
		bytes, known := has[m.start]
		return known && bytes < (m.end-m.start)/emptiness
	}), nil
}
