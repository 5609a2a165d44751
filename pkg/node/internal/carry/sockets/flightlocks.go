package sockets

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// FlightLocks is the unit for the flock of a file that was sent and not yet received. systemd holds the ID of each dynamic user so.
type FlightLocks struct{ Locks map[sentFile]int }

// sentFile is the nth regular file that waits in a socket.
type sentFile struct {
	Socket carry.Ref
	N      int
}

// Name implements [carry.Unit].
func (*FlightLocks) Name() string { return "flight-locks" }

func eachSentFile(g *carry.Guest, visit func(f sentFile, fd int) error) (failed error) {
	count := map[carry.Ref]int{}
	err := EachInFlight(g, func(s *carry.Socket, fd int) {
		var st unix.Stat_t
		var fs unix.Statfs_t
		if unix.Fstat(fd, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFREG && unix.Fstatfs(fd, &fs) == nil && fs.Type != unix.NSFS_MAGIC {
			count[s.Ref()]++
			failed = errors.Join(failed, visit(sentFile{s.Ref(), count[s.Ref()]}, fd))
		}
	})
	return errors.Join(err, failed)
}

// Frozen implements [carry.Freezer].
func (u *FlightLocks) Frozen(g *carry.Guest) error {
	u.Locks = map[sentFile]int{}
	return eachSentFile(g, func(f sentFile, fd int) error {
		info, err := proc.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(fd))
		for line := range strings.Lines(info) {
			if strings.HasPrefix(line, "lock:") && strings.Contains(line, " FLOCK ") {
				if u.Locks[f] = unix.LOCK_SH; strings.Contains(line, " WRITE ") {
					u.Locks[f] = unix.LOCK_EX
				}
			}
		}
		return err
	})
}

// Restore implements [carry.Restorer].
func (u *FlightLocks) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Locks) == 0 {
		return nil
	}
	left := maps.Clone(u.Locks)
	err := eachSentFile(g, func(f sentFile, fd int) error {
		how, locked := left[f]
		if delete(left, f); !locked {
			return nil
		}
		return unix.Flock(fd, how|unix.LOCK_NB)
	})
	for f := range left {
		err = errors.Join(err, fmt.Errorf("a locked file is missing in %v", f.Socket))
	}
	return err
}
