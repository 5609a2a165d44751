package mappings

import (
	"bytes"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

func TestDropFreedKeepsWhatWasWritten(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the flags of pages need root")
	}
	for name, advice := range map[string]int{"small pages": unix.MADV_NOHUGEPAGE, "huge pages": unix.MADV_HUGEPAGE} {
		t.Run(name, func(t *testing.T) {
			const quarter = 16 << 20
			all, err := unix.Mmap(-1, 0, 4*quarter, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = unix.Munmap(all) }()
			_ = unix.Madvise(all, advice) // the kernel may have no huge pages
			copy(all, bytes.Repeat([]byte{1}, len(all)))
			if err := unix.Madvise(all[quarter:], unix.MADV_FREE); err != nil {
				t.Fatal(err)
			}
			written := func(at int) bool { return at >= quarter && at < 2*quarter && at/memory.PageSize%3 == 0 }
			for at := 0; at < len(all); at += memory.PageSize {
				if written(at) {
					all[at] = 2
				}
			}
			if err := DropFreed(t.Context(), os.Getpid()); err != nil {
				t.Fatal(err)
			}
			left := 0
			for at := 0; at < len(all); at += memory.PageSize {
				if at < quarter && all[at] != 1 || written(at) && all[at] != 2 {
					t.Fatalf("the page at %#x was lost", at)
				}
				if at >= 2*quarter && all[at] != 0 {
					left += memory.PageSize
				}
			}
			if left > quarter/2 { // a few may wait in a processor's batch
				t.Errorf("%d freed bytes are left", left)
			}
		})
	}
}
