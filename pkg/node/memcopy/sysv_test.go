package memcopy

import (
	"bytes"
	"log/slog"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// A segment of System V stays when nobody has attached it, and so must be copied beforehand like the others.
func TestDetachedSegmentIsFound(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	id, err := unix.SysvShmGet(unix.IPC_PRIVATE, 3*memory.PageSize-7, unix.IPC_CREAT|0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = unix.SysvShmCtl(id, unix.IPC_RMID, nil) }()
	b, err := unix.SysvShmAttach(id, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte("detached"), memory.PageSize/8)
	copy(b[memory.PageSize:], want)
	if err := unix.SysvShmDetach(b); err != nil {
		t.Fatal(err)
	}
	all := segments([]int{os.Getpid()}, nil, slog.Default())
	defer closeAll(all)
	if !slices.ContainsFunc(all, func(g segment) bool {
		got := make([]byte, memory.PageSize)
		return g.pages.Has(1) && !g.pages.Has(0) && readFile(g.file, [][2]uint64{{1, 1}}, got)[0] && bytes.Equal(got, want)
	}) {
		t.Errorf("not among the %d segments", len(all))
	}
	if list, err := listSystemV(os.Getpid()); err != nil || list[id].state.Mappings != 0 {
		t.Errorf("it is attached now: %v\n%+v", err, list[id])
	}
}
