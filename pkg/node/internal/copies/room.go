package copies

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// owed is what a container has reserved of the node's disk, and does not use yet.
type owed struct {
	of     uint64 // the whole reservation
	bytes  uint64
	inodes uint64 // of its --diskinodes
	loose  uint64 // the part of bytes for which it needs inodes of the disk, and has named no number
}

// ample is so much spare room that the ledger need not be exact.
const ample = 32 << 30

// ledger remembers that by CTID, so that many creations do not each look at all containers.
type ledger struct {
	mu   sync.Mutex
	at   time.Time
	owed map[string]owed
	free uint64 // on the disk then
}

func (l *ledger) renew(s *Store, st unix.Statfs_t) {
	l.owed, l.at, l.free = s.survey(), time.Now(), st.Bfree*uint64(st.Bsize)
}

func (s *Store) statDisk() (st unix.Statfs_t, _ error) {
	if err := unix.Statfs(s.PrivateDir(), &st); err != nil {
		return st, &os.PathError{Op: "statfs", Path: s.PrivateDir(), Err: err}
	}
	return st, nil
}

// share is the part of a reservation that counts, where more may be reserved than the disk has.
func (s *Store) share(st unix.Statfs_t) (share, size float64) {
	size = float64(max(1, st.Blocks*uint64(st.Bsize)))
	return size / max(size, float64(s.cfg.Capacity.DiskBytes)), size
}

// Usable returns the sum of reservations at which [Store.Room] leaves nothing for unpacking. Unlike that room, it does not change when
// containers come and go, so the masters can tell from it what is left after each of many placements.
func (s *Store) Usable() (uint64, error) {
	st, err := s.statDisk()
	if err != nil {
		return 0, err
	}
	share, _ := s.share(st)
	l := &s.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	sum := func() (reserved, spare float64) {
		spare = (float64(l.free) - fstree.LeastBytes) / share
		for _, o := range l.owed {
			reserved, spare = reserved+float64(o.of), spare-float64(o.bytes)
		}
		return reserved, spare
	}
	// The containers are looked at again when that can matter: the less is spare, the sooner.
	const least, stale = 4 << 20, 10 * time.Second
	_, spare := sum()
	changed := math.Abs(float64(st.Bfree*uint64(st.Bsize)) - float64(l.free))
	if changed > max(least, spare/16) || spare < ample && time.Since(l.at) > stale {
		l.renew(s, st)
	}
	reserved, spare := sum()
	return uint64(max(0, reserved+spare)), nil
}

// Room says what unpacking has to leave on the node's disk: what the containers other than except have reserved and do not use yet, and
// [fstree.LeastBytes]. Where more may be reserved than the disk has, the reservations count in that proportion.
func (s *Store) Room(except string) (fstree.Room, error) {
	st, err := s.statDisk()
	if err != nil {
		return fstree.Room{}, err
	}
	const fresh = time.Second
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	room := s.roomOn(st, except)
	if time.Since(s.ledger.at) > fresh || st.Bavail*uint64(st.Bsize) < room.Bytes+ample {
		s.ledger.renew(s, st)
		room = s.roomOn(st, except)
	}
	return room, nil
}

func (s *Store) roomOn(st unix.Statfs_t, except string) fstree.Room {
	var bytes, inodes, loose float64
	for ctid, o := range s.ledger.owed {
		if ctid != except {
			bytes, inodes, loose = bytes+float64(o.bytes), inodes+float64(o.inodes), loose+float64(o.loose)
		}
	}
	share, size := s.share(st)
	bytes = min(bytes*share, size) - float64((st.Bfree-st.Bavail)*uint64(st.Bsize)) // placement hands out the part that is only root's, too
	// Placement does not count inodes, so they are kept in proportion to the bytes, and for all --diskinodes at most half of them.
	files := float64(st.Files)
	inodes = math.Min(loose*share/size*files+math.Min(inodes, files/2), files)
	return fstree.Room{Disk: s.PrivateDir(), Bytes: uint64(max(0, bytes)) + fstree.LeastBytes, Inodes: uint64(inodes) + fstree.LeastInodes}
}

// withOwn lets a container that exists use what it could write itself, although snapshots or backups have taken the rest of the disk.
func (s *Store) withOwn(room fstree.Room, st unix.Statfs_t, ctid string) fstree.Room {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	free := st.Bavail * uint64(st.Bsize)
	room.Bytes = max(fstree.LeastBytes, min(room.Bytes, free-min(free, s.ledger.owed[ctid].bytes)))
	return room
}

// survey looks at the live copies, and at those that are being made.
func (s *Store) survey() map[string]owed {
	all := map[string]owed{}
	stages, _ := filepath.Glob(filepath.Join(s.StagingBase(), "*")) // first, since they become live ones
	for _, stage := range stages {
		if rec, err := ReadRecord(StageRecord(stage)); err == nil {
			all[rec.CTID] = s.owedTo(rec, s.Staged(rec.Spec, stage))
		}
	}
	roots, _ := os.ReadDir(s.PrivateDir()) // a disk that cannot be read cannot be written either
	for _, root := range roots {
		if rec, ok, _ := s.Held(root.Name()); ok {
			rec.Spec.CTID = rec.CTID
			all[rec.CTID] = s.owedTo(rec, s.Volumes(rec.Spec))
		}
	}
	return all
}

func (s *Store) owedTo(rec Record, volumes []storage.Volume) (o owed) {
	for _, v := range volumes {
		if v.Shared() {
			continue
		}
		used, counted := v.Allocated()
		if v.IsRoot() && used.Inodes == 0 && !v.IsImage() {
			bytes, inodes := s.Walked(rec.CTID)
			if used.Inodes = inodes; !counted {
				used.Bytes = bytes
			}
		}
		bytes := v.Bytes - min(v.Bytes, used.Bytes)
		o.of += v.Bytes
		if o.bytes += bytes; v.Layout != cluster.LayoutImage {
			o.loose, o.inodes = o.loose+bytes, o.inodes+v.Disk.Inodes-min(v.Disk.Inodes, used.Inodes)
		}
	}
	return o
}

// Filling returns the context in which files are unpacked for a container. dirs has the volume that each directory is for, and under "" that of all others.
func (s *Store) Filling(ctx context.Context, c cluster.Container, dirs map[string]storage.Volume) (context.Context, error) {
	local, err := s.Room(c.CTID)
	var st unix.Statfs_t
	if _, exists, _ := s.Held(c.CTID); exists && unix.Statfs(s.PrivateDir(), &st) == nil {
		local = s.withOwn(local, st, c.CTID)
	}
	rooms := fstree.Rooms{}
	for dir, v := range dirs {
		if rooms[dir] = local; v.Shared() { // nobody reserves room there
			rooms[dir] = fstree.Room{Disk: v.Home(), Bytes: fstree.LeastBytes}
		}
	}
	return child.WithMemory(fstree.WithRooms(ctx, rooms), c.Spec.Resources.MemoryBytes), err
}
