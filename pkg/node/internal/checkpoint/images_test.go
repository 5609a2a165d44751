package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/network"
	"github.com/vzcluster/vzcluster/pkg/node/pidtest"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// More files than one filler takes all get their content.
func TestFillManyFiles(t *testing.T) {
	store, err := pagestore.Create(filepath.Join(t.TempDir(), "store"), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Remove()
	run := memory.Run{Space: memory.Space{Shared: true, ID: memory.FileSegment | 7}, Pages: 1, Content: bytes.Repeat([]byte{5}, memory.PageSize)}
	if err := errors.Join(store.Put(run), store.Seal()); err != nil {
		t.Fatal(err)
	}
	dir, files := t.TempDir(), make([]copiedFile, filesAtOnce+1)
	for i := range files {
		f, err := os.CreateTemp(dir, "")
		if err != nil {
			t.Fatal(err)
		}
		files[i] = copiedFile{name: f.Name(), f: f, size: 100, runs: []memory.Run{run}}
	}
	err = fillFiles(files, store, func(extents []sharedmem.Extent) error {
		if len(extents) > filesAtOnce {
			t.Errorf("%d files at once", len(extents))
		}
		return sharedmem.Fill(t.Context(), extents, t.TempDir(), []string{"/proc/self/exe", "memory-allocator"})
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range files {
		if got, err := os.ReadFile(c.name); err != nil || !bytes.Equal(got, run.Content[:100]) {
			t.Fatalf("%s: %v, %v", c.name, got, err)
		}
	}
}

// A large file's content that came beforehand ends where the file was, with its holes; what of it never came is an error.
func TestDevicesBeforehand(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	for _, dir := range []string{from, to} {
		for _, tree := range devicesTrees {
			if err := os.Mkdir(filepath.Join(dir, tree), 0o755); err != nil {
				t.Fatal(err)
			}
		}
	}
	large := filepath.Join(from, "shm", "large")
	if err := os.WriteFile(large, bytes.Repeat([]byte("not in the tar"), largeFile), 0o640); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(from, "shm", "small"), []byte("small"), 0o600); err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Stat(large, &st); err != nil {
		t.Fatal(err)
	}
	size := 5*memory.PageSize + 100
	if err := os.Truncate(large, largeFile+int64(size)); err != nil {
		t.Fatal(err)
	}

	const segment = memory.FileSegment | 7
	store, err := pagestore.Create(filepath.Join(t.TempDir(), "store"), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Remove()
	page := bytes.Repeat([]byte{5}, memory.PageSize)
	for _, first := range []uint64{0, 1, 3} { // the second is a hole by now
		if err := store.Put(memory.Run{Space: memory.Space{Shared: true, ID: segment}, First: first, Pages: 1, Content: page}); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Seal(); err != nil {
		t.Fatal(err)
	}
	pages := &memory.Pages{}
	pages.Add(0, 1)
	pages.Add(3, 1)
	beforehand := func(dev, inode uint64) (uint64, *memory.Pages, bool) {
		return segment, pages, dev == st.Dev && inode == st.Ino
	}

	fill := func(extents []sharedmem.Extent) error {
		return sharedmem.Fill(t.Context(), extents, t.TempDir(), []string{"/proc/self/exe", "memory-allocator"})
	}
	file := filepath.Join(t.TempDir(), devicesImage)
	known := []network.Neighbour{{Address: "10.0.0.1", MAC: "02:00:00:00:00:01"}, {Address: "fd00::1", MAC: "02:00:00:00:00:02", Permanent: true}}
	if err := packDevices(file, from, devicePacker{neighbours: known, beforehand: beforehand, basic: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := unpackDevices(file, to, nil, nil, fill); err == nil {
		t.Error("no store, and no error")
	}
	if err := os.RemoveAll(filepath.Join(to, "shm", "large")); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(to, "shm", "small")); err != nil {
		t.Fatal(err)
	}
	neighbours, err := unpackDevices(file, to, nil, store, fill)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(neighbours, known) {
		t.Errorf("neighbours %v, want %v", neighbours, known)
	}
	want := make([]byte, largeFile+size)
	copy(want, page)
	copy(want[3*memory.PageSize:], page)
	got, err := os.ReadFile(filepath.Join(to, "shm", "large"))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, want %d, or another content; %v", len(got), len(want), err)
	}
	if got, err := os.ReadFile(filepath.Join(to, "shm", "small")); err != nil || string(got) != "small" {
		t.Errorf("small: %q, %v", got, err)
	}
	pages.Add(10, 1)
	if err := packDevices(file, from, devicePacker{beforehand: beforehand, basic: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := unpackDevices(file, t.TempDir(), nil, store, fill); err == nil {
		t.Error("a page never came, and no error")
	}
}

// TestMain makes this binary the helper that fills memory.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "memory-allocator" {
		if err := sharedmem.Allocate(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if os.Geteuid() != 0 {
		fmt.Println("mounts need root: nothing is tested")
		return
	}
	pidtest.Run(m.Run)
}
