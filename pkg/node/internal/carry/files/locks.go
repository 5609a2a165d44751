// Package files has the units for open files: locks, unlinked files, inode numbers, inotify and the attributes in a tmpfs.
package files

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Locks is the unit for file locks and leases. CRIU takes POSIX locks and then closes the descriptors with which it has mapped
// files, which releases the locks on those files.
type Locks struct{ Held []lock }

type lock struct {
	Ref        carry.Ref
	Kind       string // POSIX, OFDLCK, FLOCK, LEASE or DELEG
	Mode       string // READ or WRITE; UNLCK for a lease that is being broken
	Start, Len int64

	file  string // device and inode on this host
	owner string // pid on this host
}

// Name implements [carry.Unit].
func (*Locks) Name() string { return "locks" }

// parseLocks reads lines such as "lock: 1: POSIX ADVISORY WRITE 38 fe:00:1234 0 EOF".
func parseLocks(ref carry.Ref, fdinfo string) (all []lock) {
	for line := range strings.Lines(fdinfo) {
		if f := strings.Fields(line); len(f) == 9 && f[0] == "lock:" {
			l := lock{Ref: ref, Kind: f[2], Mode: f[4], owner: f[5], file: f[6]}
			l.Start, _ = strconv.ParseInt(f[7], 10, 64)
			if last, err := strconv.ParseInt(f[8], 10, 64); err == nil {
				l.Len = last - l.Start + 1
			}
			all = append(all, l)
		}
	}
	return all
}

// readLocks avoids /proc/locks, which is too slow for the downtime: its reader waits for an RCU grace period.
func readLocks(g *carry.Guest, match func(carry.File) bool) (all []lock, err error) {
	err = g.EachFile("/", func(f carry.File) error {
		if !match(f) {
			return nil
		}
		info, err := f.Info()
		all = append(all, parseLocks(f.Ref(), info)...)
		return err
	})
	return all, err
}

func isLeased(f carry.File) bool {
	if state, _ := f.State(); !state.Leased { // or it was closed
		return false
	}
	info, _ := f.Info()
	return strings.Contains(info, " LEASE ") || strings.Contains(info, " DELEG ")
}

func lockable(f carry.File) bool { return f.Link != "/dev/null" }

// Detect finds write leases, and delegations, which CRIU does not know. Copying the file would break a write lease, and signal the holder.
func (*Locks) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := readLocks(g, isLeased)
	for _, l := range all {
		if f, err := g.File(l.Ref); err == nil && l.Kind == "LEASE" && l.Mode != "READ" {
			reason := fmt.Sprintf("holds a write lease on %q, which copying the file would break", f.Link)
			found = append(found, f.Process.Blocker("lock", reason, "have it release the lease, or stop the container first"))
		} else if err == nil && l.Kind == "DELEG" {
			found = append(found, f.Process.Blocker("lock", fmt.Sprintf("holds a delegation of %q", f.Link), "have it return that, or "+carry.RestartRemedy))
		}
	}
	return found, err
}

// Save implements [carry.Saver].
func (u *Locks) Save(g *carry.Guest) (err error) {
	u.Held, err = readLocks(g, lockable)
	for _, l := range u.Held {
		if f, err := g.File(l.Ref); err == nil && l.Kind == "POSIX" && !g.Supported(u) {
			if maps, _ := proc.ReadFile(f.Process.Proc("maps")); strings.Contains(maps, f.Link+"\n") {
				g.Require(u, "locks on mapped files")
			}
		}
	}
	return err
}

// current reads the locks of the descriptors that have any on the source.
func (u *Locks) current(g *carry.Guest) ([]lock, error) {
	refs := map[carry.Ref]bool{}
	for _, l := range u.Held {
		refs[l.Ref] = true
	}
	return readLocks(g, func(f carry.File) bool { return refs[f.Ref()] })
}

// Restore implements [carry.Restorer].
func (u *Locks) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Held) == 0 {
		return nil
	}
	have, err := u.current(g)
	for i := range have {
		have[i].file, have[i].owner = "", ""
	}
	lost := slices.DeleteFunc(slices.Clone(u.Held), func(l lock) bool { return l.Kind == "LEASE" || slices.Contains(have, l) })
	if err != nil || len(lost) == 0 {
		return err
	}
	return inject.Run(g, func(s *inject.Session) error {
		for _, l := range lost {
			t, err := s.Task(l.Ref.PID)
			if err == nil {
				err = l.take(t)
			}
			if err != nil {
				return fmt.Errorf("lock %v: %w", l.Ref, err)
			}
		}
		return nil
	})
}

func (l lock) take(t *inject.Task) error {
	request := unix.Flock_t{Type: unix.F_RDLCK, Start: l.Start, Len: l.Len}
	if l.Mode == "WRITE" {
		request.Type = unix.F_WRLCK
	}
	return TakeLock(t, l.Ref.FD, l.Kind, request)
}

// TakeLock has a task take one of the kind POSIX, OFDLCK or FLOCK. It does not wait.
func TakeLock(t *inject.Task, fd int, kind string, request unix.Flock_t) error {
	switch {
	case kind == "FLOCK" && request.Type == unix.F_WRLCK:
		return t.Do(unix.SYS_FLOCK, fd, unix.LOCK_EX|unix.LOCK_NB)
	case kind == "FLOCK":
		return t.Do(unix.SYS_FLOCK, fd, unix.LOCK_SH|unix.LOCK_NB)
	case kind == "OFDLCK":
		return t.Do(unix.SYS_FCNTL, fd, unix.F_OFD_SETLK, inject.Bytes(&request))
	}
	return t.Do(unix.SYS_FCNTL, fd, unix.F_SETLK, inject.Bytes(&request))
}

// Inventory implements [carry.Lister].
func (u *Locks) Inventory(g *carry.Guest) (lines []string, err error) {
	all, err := u.current(g)
	for _, l := range all {
		lines = append(lines, fmt.Sprintf("%s %s lock %d+%d on %v", l.Kind, l.Mode, l.Start, l.Len, l.Ref))
	}
	return lines, err
}
