package copies

import (
	"log/slog"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

func TestRoomOfReservations(t *testing.T) {
	const gib = 1 << 30
	least := uint64(limittest.Value(t, "room that unpacking leaves beside the containers' reservations"))
	disk := unix.Statfs_t{Bsize: gib, Blocks: 100, Bfree: 90, Bavail: 90, Files: 100_000}
	for name, c := range map[string]struct {
		except        string
		capacity      uint64
		bytes, inodes uint64
	}{
		"a template":            {"", 0, 30 * gib, 20_000},
		"a container's own":     {"101", 0, 0, 0},
		"an overcommitted disk": {"", 200 * gib, 15 * gib, 10_000},
	} {
		s, err := Open(hostconfig.Config{DataDir: t.TempDir(), Log: slog.Default(), Capacity: cluster.Resources{DiskBytes: c.capacity}})
		if err != nil {
			t.Fatal(err)
		}
		ct := cluster.Container{CTID: "101", Spec: cluster.Spec{Resources: cluster.Resources{DiskBytes: 25 * gib},
			Volumes: []cluster.Volume{{Name: "image", Bytes: 10 * gib, Layout: cluster.LayoutImage}, {Name: "far", Bytes: 50 * gib, Storage: "nfs"}}}}
		if err := s.Stage(RecordOf(ct), s.StageDir(ct.CTID, CreateAttempt)); err != nil {
			t.Fatal(err)
		}
		s.ledger.quick = s.survey(func(string) storage.Usage { return storage.Usage{Bytes: 5 * gib, Inodes: 1} })
		if got := s.roomOn(disk, c.except); got.Bytes != c.bytes+least || got.Inodes != c.inodes+1024 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestRollbackMayUseItsOwnReservation(t *testing.T) {
	const gib = 1 << 30
	s := &Store{}
	s.ledger.quick.owed = map[string]owed{"101": {bytes: 2 * gib}}
	for free, want := range map[uint64]uint64{20: 10 * gib, 10: 8 * gib, 1: fstree.LeastBytes} {
		if got := s.withOwn(fstree.Room{Bytes: 10 * gib}, unix.Statfs_t{Bsize: gib, Bavail: free}, "101"); got.Bytes != want {
			t.Errorf("with %d GiB free it must leave %d bytes, want %d", free, got.Bytes, want)
		}
	}
}
