package container

import (
	"os"
	"path/filepath"
	"testing"
)

// The masters refuse a report that names anything but CTIDs, so one such directory would keep the node offline.
func TestForeignDirectoriesAreNoCopies(t *testing.T) {
	h := newHost(t)
	for _, dir := range []string{
		filepath.Join(h.r.copies.PrivateDir(), "lost+found"),
		filepath.Join(h.r.copies.PrivateDir(), "101.old"),
		filepath.Join(h.r.copies.StagingBase(), "notes.d"),
		filepath.Join(h.r.copies.RetiredBase(), "notes.1"),
	} {
		h.must(os.MkdirAll(dir, 0o700))
	}
	if copies, err := h.r.Copies(t.Context()); err != nil || len(copies) > 0 {
		t.Errorf("got %+v, %v; want no copies", copies, err)
	}
}
