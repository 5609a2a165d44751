package memtrack

import (
	"fmt"
	"os"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kinds is a process with pages of every kind: its own, huge ones, some that it has only read, and of a file, some of which it has written to. Next to them it
// has reserved more than can be looked at page by page.
func kinds() error {
	const size = 4 << 20
	f, err := os.Open("/proc/self/exe")
	if err != nil {
		return err
	}
	defer f.Close()
	for _, m := range []struct {
		fd, size, flags, read, write int
		advice                       int
	}{
		{-1, size, unix.MAP_ANONYMOUS, size / 2, size / 4, unix.MADV_NOHUGEPAGE},
		{-1, 2 * size, unix.MAP_ANONYMOUS, 0, size, unix.MADV_HUGEPAGE},
		{-1, 2 * size, unix.MAP_ANONYMOUS, size, 0, unix.MADV_HUGEPAGE},
		{int(f.Fd()), size, 0, size / 2, size / 4, unix.MADV_NORMAL},
		{-1, 4 << 40, unix.MAP_ANONYMOUS | unix.MAP_NORESERVE, 0, size, unix.MADV_NOHUGEPAGE},
	} {
		b, err := unix.Mmap(m.fd, 0, m.size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|m.flags)
		if err == nil {
			err = unix.Madvise(b, m.advice)
		}
		if err != nil {
			return fmt.Errorf("map %d bytes: %w", m.size, err)
		}
		sum := byte(0)
		for i := 0; i < m.read; i += pageSize {
			sum += b[i]
		}
		for i := 0; i < m.write; i += pageSize {
			b[i] = sum | 1
		}
		if m.fd < 0 && m.advice == unix.MADV_NOHUGEPAGE {
			_ = unix.Madvise(b[:m.write/2], unix.MADV_PAGEOUT) // if there is swap
		}
	}
	fmt.Println("ready")
	time.Sleep(time.Hour)
	return nil
}

// Where there is no PAGEMAP_SCAN the same pages are found: none is missing, and others are only zeros.
func TestListIsWhatTheScanFinds(t *testing.T) {
	pid, _ := start(t, "kinds")
	freeze(t, pid)
	tr := newTracker(t)
	if tr.unable != nil {
		t.Skip(tr.unable) // there is nothing to compare with
	}
	tr.lists = true
	listed := map[uint64]bool{}
	begun := time.Now()
	for _, c := range tr.Look([]int{pid})[0].Changes {
		if c.Sure {
			t.Fatalf("sure of %+v", c)
		}
		for page := c.First; page < c.First+c.Pages; page++ {
			listed[page] = true
		}
	}
	took := time.Since(begun)
	if len(tr.Last([]int{pid})[0].Own) > 0 || tr.TellsOwn() {
		t.Error("it says what it can't know")
	}

	maps, err := mappings(pid)
	if err != nil {
		t.Fatal(err)
	}
	pagemap, err := os.Open(fmt.Sprintf("/proc/%d/pagemap", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer pagemap.Close()
	s := &scanner{pagemap: pagemap, vec: make([]pageRegion, scanRegions)}
	both, left := 0, uint64(0)
	for _, m := range maps {
		missing := uint64(0)
		err := s.scan(own(m.start, m.end), func(r pageRegion) {
			for at := r.start; at < r.end; at += pageSize {
				if listed[at/pageSize] {
					both++
					delete(listed, at/pageSize)
				} else {
					missing++
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		if missing*pageSize*emptiness >= m.end-m.start && missing > 0 {
			t.Errorf("%d pages of the mapping at %#x are missing", missing, m.start)
		}
		left += missing
	}
	b := make([]byte, pageSize)
	for page := range listed {
		if err := readMemory(pid, page*pageSize, b); err != nil || *(*[pageSize]byte)(unsafe.Pointer(&b[0])) != [pageSize]byte{} {
			t.Errorf("page %#x, which a dump would not have, is no zeros: %v", page, err)
		}
	}
	t.Logf("%d pages in %v, %d more that are zeros, %d left to the dump", both, took, len(listed), left)
	if both < 1500 || left < 1024 {
		t.Error("that is too little to mean anything")
	}
}

func readMemory(pid int, at uint64, into []byte) error {
	f, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.ReadAt(into, int64(at))
	return err
}
