package mounts

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/mnt"
)

func TestAdaptDropsMountsOnMissingHardware(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "mountpoints-9.img"), []byte("head"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := edit(dir, func(img *image) bool {
		add := func(id, parent uint32, fs mnt.Fstype, at string) {
			img.Entries = append(img.Entries, &mnt.MntEntry{MntId: &id, ParentMntId: &parent, Fstype: new(uint32(fs)), Mountpoint: &at,
				RootDev: &id, Flags: &id, Root: &at, Source: &at, Options: &at})
		}
		add(2, 1, mnt.Fstype_PROC, "/proc")
		add(3, 2, mnt.Fstype_TMPFS, "/proc/asound")
		add(4, 3, mnt.Fstype_TMPFS, "/proc/asound")
		add(5, 2, mnt.Fstype_TMPFS, "/proc/keys")
		add(6, 1, mnt.Fstype_TMPFS, "/srv/asound")
		return true
	})
	var left []uint32
	err = errors.Join(err, adapt(dir, func(path string) bool { return strings.HasSuffix(path, "asound") }), edit(dir, func(img *image) bool {
		for _, m := range img.Entries {
			left = append(left, m.GetMntId())
		}
		return false
	}))
	if err != nil || !slices.Equal(left, []uint32{2, 5, 6}) {
		t.Error(left, err)
	}
}
