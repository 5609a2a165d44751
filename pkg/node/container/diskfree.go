package container

import (
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node"
)

// DiskFree returns how many bytes are free where the roots are kept.
func (r *Runtime) DiskFree() (uint64, error) {
	var fs unix.Statfs_t
	err := unix.Statfs(r.privateDir(), &fs)
	return fs.Bavail * uint64(fs.Bsize), err
}

var _ node.DiskMeter = (*Runtime)(nil)
