package fstree

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ErrNoRoom says that writing on would take what a [Room] keeps.
var ErrNoRoom = errors.New("the disk is full")

// Room is what has to stay available on a disk. The zero value keeps nothing.
type Room struct {
	Disk          string // a directory on it. What is written may be in an image there
	Bytes, Inodes uint64
}

// The least that a node keeps of a disk, for the containers that run on it and the agent's records.
const LeastBytes, LeastInodes = 64 << 20, 1024

// For returns the room for a directory: r if it is on r's disk, and else the least.
func (r Room) For(dir string) Room {
	var a, b unix.Statfs_t
	// The subvolumes of one btrfs have different IDs.
	if unix.Statfs(r.Disk, &a) != nil || unix.Statfs(dir, &b) != nil || a.Type == b.Type && (a.Fsid == b.Fsid || a.Type == unix.BTRFS_SUPER_MAGIC && a.Blocks == b.Blocks) {
		return r
	}
	return Room{dir, LeastBytes, LeastInodes}
}

// Rooms have the room for each directory that is written, and under "" that for the others.
type Rooms map[string]Room

type roomsKey struct{}

// WithRooms has each [Writer] and [Meter] of the context keep its room.
func WithRooms(ctx context.Context, rooms Rooms) context.Context {
	return context.WithValue(ctx, roomsKey{}, rooms)
}

// RoomsOf returns what [WithRooms] was given.
func RoomsOf(ctx context.Context) Rooms {
	rooms, _ := ctx.Value(roomsKey{}).(Rooms)
	return rooms
}

// Spare returns what may be taken.
func (r Room) Spare() (bytes, inodes uint64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(r.Disk, &st); err != nil {
		return 0, 0, &os.PathError{Op: "statfs", Path: r.Disk, Err: err}
	}
	if st.Files == 0 { // it makes them as needed
		st.Ffree = 1 << 62
	}
	free := st.Bavail * uint64(st.Bsize)
	return free - min(free, r.Bytes), st.Ffree - min(st.Ffree, r.Inodes), nil
}

// Meter keeps a room while something is written. It asks the disk again and again, since others write there too.
type Meter struct {
	room          Room
	dir           string
	bytes, inodes uint64 // that may be taken until it asks again
	unsynced      uint64 // an image takes its blocks only when it is synced
	spare         uint64 // at the beginning
}

// NewMeter is for what is written in a directory.
func NewMeter(ctx context.Context, dir string) *Meter {
	room, own := RoomsOf(ctx)[dir]
	if !own {
		room = RoomsOf(ctx)[""]
	}
	return &Meter{room: room, dir: dir}
}

// Take is called before so much is written. The error wraps [ErrNoRoom] if it does not fit.
func (m *Meter) Take(bytes, inodes uint64) error {
	if m.room.Disk == "" {
		return nil
	}
	if bytes > m.bytes || inodes > m.inodes {
		if err := m.ask(bytes, inodes); err != nil {
			return err
		}
	}
	m.bytes, m.inodes, m.unsynced = m.bytes-bytes, m.inodes-inodes, m.unsynced+bytes
	return nil
}

func (m *Meter) ask(bytes, inodes uint64) error {
	const stepBytes, stepInodes = 1 << 20, 64
	spareBytes, spareInodes, err := m.room.Spare()
	if err == nil && spareBytes < m.unsynced+bytes && m.unsynced > 0 {
		if err = syncFS(m.dir); err == nil {
			m.unsynced = 0
			spareBytes, spareInodes, err = m.room.Spare()
		}
	}
	const advice = "free some space there, or lower their --diskspace"
	switch m.spare = max(m.spare, spareBytes); {
	case err != nil:
		return err
	case spareBytes < m.unsynced+bytes:
		return fmt.Errorf("%w: its files do not fit into the %d MiB that are free on the node and not reserved for containers; %s", ErrNoRoom, m.spare>>20, advice)
	case spareInodes < inodes:
		return fmt.Errorf("%w: it has more files than the node has inodes that are not reserved for containers; %s", ErrNoRoom, advice)
	}
	m.bytes, m.inodes = max(bytes, min(stepBytes, spareBytes-m.unsynced)), max(inodes, min(stepInodes, spareInodes))
	return nil
}

func syncFS(dir string) error {
	fd, err := unix.Open(dir, dirFlags|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Syncfs(fd)
}

// blockSize is the unit in which a meter is told of what the file system will take.
const blockSize = 4096

func blocks(bytes int) uint64 { return uint64(bytes+blockSize-1) &^ (blockSize - 1) }
