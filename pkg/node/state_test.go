package node

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// A node that an earlier release has left with a full disk has no reserve.
func TestStateIsSavedWithoutAReserve(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: mounts")
	}
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=4k"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH) //nolint:errcheck // TempDir reports what is left
	for want := range uint64(12) {
		s, err := openState(dir)
		if err != nil || s.AgentStarts != want+1 || s.MaxTerm != want {
			t.Fatalf("start %d: %+v, %v", want+1, s, err)
		}
		if ok, err := s.admit(t.Context(), want+1); !ok || err != nil {
			t.Fatalf("term %d: %t, %v", want+1, ok, err)
		}
	}
}
