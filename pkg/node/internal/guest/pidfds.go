package guest

import (
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// Since version 257 systemd identifies a process by the ID of its pidfd, an inode number that the kernel counts up and no restore can set.
// After a migration it would ignore its services' notifications, and its watchdog would kill them. So it must not learn these IDs.

// Pidfds is what a guest gets of pidfds.
type Pidfds int

const (
	// WholePidfds are as the kernel has them.
	WholePidfds Pidfds = iota
	// NoPidfds: pidfd_open fails. That is for version 257, which reads the ID with fstat and can do without pidfds.
	NoPidfds
	// PidfdsWithoutIDs: name_to_handle_at fails for a descriptor. Later versions need pidfds, but ask for the ID with that call.
	PidfdsWithoutIDs
)

const (
	usesPidfdIDs     = 257 // versions of systemd
	readsPidfdHandle = 258
	// wholePidfdsMark is in a guest that was started with [WholePidfds]. It migrates with /run.
	wholePidfdsMark = "/run/host/vzcluster/pidfd-ids"
)

// Pidfds tells what it may have.
func (s *Systemd) Pidfds() Pidfds {
	switch {
	case s.FullSandbox || s.Version < usesPidfdIDs:
		return WholePidfds
	case s.Version < readsPidfdHandle:
		return NoPidfds
	case !pidfdsHaveIDs(): // on such a kernel systemd needs the call to compare files. No live migration leads to an older kernel.
		return WholePidfds
	}
	return PidfdsWithoutIDs
}

// RunningPidfds tells what a guest with this init and root user has got at its start, and what it would get now. They differ if its systemd or its
// kernel has become newer since.
func RunningPidfds(pid int, owner uint32) (got, due Pidfds) {
	if due = (&Systemd{Version: runningVersion(pid)}).Pidfds(); due == WholePidfds {
		return due, due
	}
	got = due
	_ = guestfs.Within(fmt.Sprintf("/proc/%d/root", pid), owner, func(root *guestfs.Root) error { // it has ended
		if root.Exists(wholePidfdsMark) {
			got = WholePidfds
		}
		return nil
	})
	return got, due
}

// pidfdsHaveIDs is true since Linux 6.9.
var pidfdsHaveIDs = sync.OnceValue(func() bool {
	fd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return true
	}
	defer unix.Close(fd)
	var fs unix.Statfs_t
	return unix.Fstatfs(fd, &fs) != nil || fs.Type == unix.PID_FS_MAGIC
})
