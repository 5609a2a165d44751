package migrate

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestOneLineCoversTheSleepersImages(t *testing.T) {
	dir := t.TempDir()
	r, err := newReceiver(map[string]string{setSleepers: dir}, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	for _, name := range []string{"core-10.img", "core-9.img"} {
		if err := r.whole([]*vzpb.TransferWholeFile{{File: &vzpb.TransferFile{Set: setSleepers, Name: name}, Content: []byte(name)}}); err != nil {
			t.Fatal(err)
		}
	}
	voted := sumOfSleepers(r.files)
	if again, err := readSleepers(dir); err != nil || len(voted) != 1 || !slices.Equal(again, voted) {
		t.Errorf("a restarted agent finds %v, not %v: %v", again, voted, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "core-9.img"), []byte("core-8.img"), 0o600); err != nil {
		t.Fatal(err)
	}
	if again, _ := readSleepers(dir); slices.Equal(again, voted) {
		t.Error("damage does not show")
	}
}
