package storage

import (
	"context"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Shift moves user and group ids from one container's range into another's: in owners, ACLs and file capabilities. From and To are
// their [cluster.Container.IDBase]. The zero value changes nothing.
type Shift struct{ From, To uint32 }

// CopyTree copies everything in the directory from into the empty directory to, which also gets from's own attributes. Either may be a
// root of any layout. Files share their blocks where the file system has reflinks. The copy is not synced.
func CopyTree(ctx context.Context, from, to string, ids Shift) error {
	return fstree.Copy(ctx, from, to, fstree.Shift{From: fstree.IDRange{Base: ids.From, Count: cluster.IDRange}, To: ids.To})
}

func canReflink(dir string) bool {
	var fds [2]int
	for i := range fds {
		fd, err := unix.Open(dir, unix.O_RDWR|unix.O_TMPFILE|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return false
		}
		defer unix.Close(fd)
		fds[i] = fd
	}
	return fstree.Reflink(fds[0], fds[1]) == nil
}
