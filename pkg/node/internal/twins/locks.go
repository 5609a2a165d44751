package twins

import (
	"errors"
	"fmt"

	file_lock "github.com/checkpoint-restore/go-criu/v7/crit/images/file-lock"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

const lockImage = "filelocks.img"

// lockKinds are those of criu/include/file-lock.h but for the lease, by their names in /proc.
var lockKinds = map[uint32]string{1: "POSIX", 2: "FLOCK", 4: "OFDLCK"}

// readLocks refuses those that twins cannot take.
func (d *dump) readLocks() ([]*file_lock.FileLockEntry, error) {
	if d.rest[lockImage] == nil {
		return nil, nil
	}
	const lease = 8
	all, err := criuimg.Decode(d.rest[lockImage], &file_lock.FileLockEntry{})
	for _, l := range all {
		if l.GetFlag()&lease != 0 {
			return nil, errors.New("a lease would hold up the copy of its file")
		}
		if lockKinds[l.GetFlag()] == "" || l.GetType() > unix.F_WRLCK || len(l.ProtoReflect().GetUnknown()) > 0 {
			return nil, errors.New("a lock is of an unknown kind")
		}
	}
	return all, err
}

// planLocks plans to take all of the last dump. Twins have none.
func (u *Update) planLocks() error {
	all, err := u.last.readLocks()
	for _, l := range all {
		c := u.byPID[int(l.GetPid())]
		if c == nil || c.now.fds[int(l.GetFd())] == nil {
			return fmt.Errorf("the holder of a lock, process %d, lacks descriptor %d", l.GetPid(), l.GetFd())
		}
		c.locks = append(c.locks, func(t *inject.Task) error {
			return files.TakeLock(t, int(l.GetFd()), lockKinds[l.GetFlag()], unix.Flock_t{Type: int16(l.GetType()), Start: l.GetStart(), Len: l.GetLen()})
		})
	}
	return err
}

// takeLocks follows the changes of the descriptors: to close one releases POSIX locks.
func (u *Update) takeLocks() error {
	return u.run(u.those(func(c *change) bool { return len(c.locks) > 0 }), func(c *change, t *inject.Task) error { return inTurn(t, c.locks) })
}
