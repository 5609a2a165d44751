package kernel

import (
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The list takes several reads, and the kernel may begin it again after its end.
func TestAreaAmongMany(t *testing.T) {
	v := ownTasks(t).view
	if v.noHolders != nil {
		t.Skip(v.noHolders)
	}
	page := uint64(os.Getpagesize())
	var all []Mapping
	for range 2000 {
		b, err := unix.Mmap(-1, 0, int(page), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_ANONYMOUS)
		check(t, err)
		t.Cleanup(func() { check(t, unix.Munmap(b)) })
		start := uint64(uintptr(unsafe.Pointer(&b[0])))
		all = append(all, Mapping{os.Getpid(), start, start + page})
	}
	for _, m := range all {
		if a, err := v.area(m); err != nil || a.Start != m.Start || a.File == 0 {
			t.Fatalf("%+v: %+v, %v", m, a, err)
		}
	}
	for _, m := range []Mapping{{os.Getpid(), 1 << 60, 1<<60 + page}, {os.Getpid(), all[0].Start, all[0].End + page}} {
		if a, err := v.area(m); err == nil {
			t.Errorf("%+v is not there, and gives %+v", m, a)
		}
	}
}
