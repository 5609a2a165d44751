package copies

import (
	"cmp"
	"context"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// share is the part of a reservation that counts, where more may be reserved than the disk has.
func (s *Store) share(st unix.Statfs_t) (share, size float64) {
	size = float64(max(1, st.Blocks*uint64(st.Bsize)))
	return size / max(size, float64(s.cfg.Capacity.DiskBytes)), size
}

// ample is so much spare room that no account need be exact.
const ample = 32 << 30

// Usable returns the sum of reservations at which [Store.Room] leaves nothing for unpacking, or 0 while that is not known. Unlike that room it
// does not change when containers come, write and go, so an old figure serves, and the masters can tell what is left after each placement.
func (s *Store) Usable() (uint64, error) {
	st, err := s.statDisk()
	if err != nil {
		return 0, err
	}
	share, _ := s.share(st)
	l := &s.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	var reserved float64
	spare := (float64(l.exact.free) - fstree.LeastBytes) / share
	for _, o := range l.exact.owed {
		reserved, spare = reserved+float64(o.of), spare-float64(o.bytes)
	}
	// It is measured again when that can matter: the less is spare, the sooner. Like other walks, this takes little of a CPU.
	const least, rest = 4 << 20, 100
	freed := float64(st.Bfree*uint64(st.Bsize)) - float64(l.exact.free)
	if (math.Abs(freed) > max(least, spare/16) || spare < ample && time.Since(l.exact.at) > time.Minute) && l.exact.rested(rest) {
		s.walk()
	}
	if l.exact.at.IsZero() {
		return 0, nil
	}
	return uint64(max(1, reserved+spare+max(0, freed)/share)), nil // in doubt the node decides
}

// Room says what unpacking has to leave on the node's disk: what the containers other than except have reserved and do not use yet, and
// [fstree.LeastBytes]. Where more may be reserved than the disk has, the reservations count in that proportion. If that leaves less than
// want bytes, the volumes without a quota are measured first.
func (s *Store) Room(ctx context.Context, except string, want uint64) (fstree.Room, error) {
	const fresh, rest, patience = time.Second, 3, 20 * time.Second
	l := &s.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	for walked := false; ; walked = true {
		st, err := s.statDisk()
		if err != nil {
			return fstree.Room{}, err
		}
		free := st.Bavail * uint64(st.Bsize)
		if time.Since(l.quick.at) > fresh || free < s.roomOn(st, except).Bytes+ample {
			s.glance()
		}
		room := s.roomOn(st, except)
		if walked || want == 0 || free >= room.Bytes+want || !l.quick.guessed || !l.exact.rested(rest) {
			return room, nil
		}
		done := s.walk()
		l.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(patience):
		}
		l.mu.Lock()
	}
}

func (s *Store) roomOn(st unix.Statfs_t, except string) fstree.Room {
	var bytes, inodes, loose float64
	for ctid, o := range s.ledger.quick.owed {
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
	room.Bytes = max(fstree.LeastBytes, min(room.Bytes, free-min(free, s.ledger.quick.owed[ctid].bytes)))
	room.Inodes = fstree.LeastInodes // only its --diskinodes bound those
	return room
}

// Filling returns the context in which files are unpacked for a container. dirs has the volume that each directory is for, and under "" that of all others.
func (s *Store) Filling(ctx context.Context, c cluster.Container, dirs map[string]storage.Volume) (context.Context, error) {
	local, err := s.Room(ctx, c.CTID, c.Spec.LocalBytes(cmp.Or(c.Spec.Limits().DiskBytes, ample)))
	if _, exists, _ := s.Held(c.CTID); exists {
		if st, err := s.statDisk(); err == nil {
			local = s.withOwn(local, st, c.CTID)
		}
	}
	rooms := fstree.Rooms{}
	for dir, v := range dirs {
		if rooms[dir] = local; v.Shared() { // nobody reserves room there
			rooms[dir] = fstree.Room{Disk: v.Home(), Bytes: fstree.LeastBytes}
		}
	}
	return child.WithMemory(fstree.WithRooms(ctx, rooms), c.Spec.Resources.MemoryBytes), err
}
