package checkpoint

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// All memory of a small container is written into images, which may not fit beside what has come. That is found out while the container runs at its source.
func TestNoRoomForWholeImages(t *testing.T) {
	work := t.TempDir()
	if err := unix.Mount("none", work, "tmpfs", 0, "size=1m"); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Unmount(work, unix.MNT_DETACH) }()
	store, err := pagestore.Create(filepath.Join(t.TempDir(), "store"), 4<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if err := store.Put(memory.Run{Space: memory.Space{ID: 1}, Pages: 400, Content: bytes.Repeat([]byte("x"), 400*memory.PageSize)}); err != nil {
		t.Fatal(err)
	}
	whole, err := lazypages.NewWhole(work, store)
	if err != nil {
		t.Fatal(err)
	}
	defer whole.Close()
	if err := (&Restorer{job: job{Engine: &Engine{}, log: slog.Default()}, small: true, whole: whole}).AwaitMemory(t.Context()); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("1600 KiB in 1 MiB: %v", err)
	}
}

// Memory that comes with the images needs nobody who brings it, and the CRIU that waits for images gets these.
func TestImagesWithMemoryAreTaken(t *testing.T) {
	images, work := t.TempDir(), t.TempDir()
	store, err := pagestore.Create(filepath.Join(work, "store"), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	whole, err := lazypages.NewWhole(work, store)
	if err != nil {
		t.Fatal(err)
	}
	fifo := filepath.Join(whole.Images(), inventoryImage)
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{inventoryImage, "pagemap-1.img", "pages-1.img"} {
		if err := os.WriteFile(filepath.Join(images, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m := &Restorer{small: small(store), whole: whole, images: whole.Images()}
	m.outgrown(t.Context(), images, nil)
	dir, err := m.withMemory(images, nil)
	if err != nil || dir != m.images || m.pages != nil {
		t.Fatalf("CRIU waits in %s, and restores from %s: %v", m.images, dir, err)
	}
	for _, name := range []string{"pagemap-1.img", "pages-1.img"} {
		if b, err := os.ReadFile(filepath.Join(dir, name)); string(b) != name {
			t.Errorf("%s: %q, %v", name, b, err)
		}
	}
	if fi, err := os.Lstat(fifo); err != nil || fi.Mode().Type() != fs.ModeNamedPipe {
		t.Errorf("nobody can tell CRIU to begin: %v, %v", fi, err)
	}
	if _, err := m.withMemory(filepath.Join(images, "none"), nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without images: %v", err)
	}
}
