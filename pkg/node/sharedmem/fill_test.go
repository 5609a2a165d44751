package sharedmem

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

func memfdWith(t testing.TB, content []byte) *os.File {
	t.Helper()
	f, err := newMemfd("test")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if _, err := f.Write(content); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestFill(t *testing.T) {
	const page, long, pages = memory.PageSize, 2*stepPages + 7, 3 * stepPages
	content := make([]byte, (long+1)*page)
	if _, err := rand.NewChaCha8([32]byte{}).Read(content); err != nil {
		t.Fatal(err)
	}
	from := memfdWith(t, content)
	onDisk, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer onDisk.Close()
	empty, short, used := memfdWith(t, nil), memfdWith(t, nil), memfdWith(t, nil)
	for _, f := range []*os.File{empty, used, onDisk} {
		if err := f.Truncate(pages * page); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := used.WriteAt([]byte("old"), 100*page); err != nil {
		t.Fatal(err)
	}
	files := map[string]*os.File{"empty": empty, "too short": short, "with a page": used, "on a disk": onDisk}
	var extents []Extent
	for _, f := range files {
		extents = append(extents, Extent{f, 3, long, from, page}, Extent{To: f, First: pages - 2, Pages: 1}, Extent{f, pages - 1, 1, from, 0})
	}
	if err := Fill(t.Context(), extents, t.TempDir(), []string{os.Args[0], "allocate"}); err != nil {
		t.Fatal(err)
	}
	want := make([]byte, pages*page)
	copy(want[3*page:], content[page:])
	copy(want[(pages-1)*page:], content[:page])
	for name, f := range files {
		got := make([]byte, len(want)+1)
		if n, _ := f.ReadAt(got, 0); !bytes.Equal(got[:n], want) {
			t.Errorf("%s: %d bytes, want %d, or another content", name, n, len(want))
		}
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(empty.Fd()), &st); err != nil || st.Blocks*512 != (long+2)*page {
		t.Errorf("it takes %d bytes, want %d (%v)", st.Blocks*512, (long+2)*page, err)
	}
}

// BenchmarkFill fills 256 MiB in extents of several lengths.
func BenchmarkFill(b *testing.B) {
	const pages = 1 << 16
	from := memfdWith(b, make([]byte, pages*memory.PageSize))
	for _, length := range []uint64{1, leastMapped / 2, leastMapped, pages} {
		b.Run(fmt.Sprint(length), func(b *testing.B) {
			for b.Loop() {
				to := memfdWith(b, nil)
				var extents []Extent
				for first := uint64(0); first < pages; first += length {
					extents = append(extents, Extent{to, first, length, from, int64(first * memory.PageSize)})
				}
				err := to.Truncate(pages * memory.PageSize)
				if err = errors.Join(err, Fill(b.Context(), extents, b.TempDir(), []string{os.Args[0], "allocate"}), to.Close()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// Fill would hide a broken insert behind slower writes.
func TestInsert(t *testing.T) {
	fd, err := uffd.Open()
	if err != nil {
		t.Fatal("no userfaultfd: the tests need root and a kernel with CONFIG_USERFAULTFD")
	}
	defer unix.Close(int(fd))
	content, err := unix.Mmap(int(memfdWith(t, []byte("new")).Fd()), 0, memory.PageSize, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(content) }()
	f, got := memfdWith(t, nil), make([]byte, 3)
	if err := f.Truncate(3); err != nil {
		t.Fatal(err)
	}
	if !insert(fd, int(f.Fd()), 0, content) {
		t.Fatal("the page was not inserted")
	}
	if _, err := f.ReadAt(got, 0); err != nil || string(got) != "new" {
		t.Errorf("got %q, %v", got, err)
	}
}
