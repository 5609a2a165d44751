package mounts

import (
	"errors"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// CRIU cannot restore two slaves of one peer group unless one's root contains the other's, and every sandboxed service has such a mount
// at /run/systemd/incoming. So each is restored in a peer group of its own, which it then leaves.

// Slave names a mount that receives propagation and has no peers.
type Slave struct {
	PID  int // of a process in its namespace
	Path string
}

// ownGroup is added to a mount's id to number a peer group that the kernel has not given out.
const ownGroup = 1 << 30

// isSlave tells whether m is such a mount of a subdirectory.
func isSlave(m *mountinfo.Info) bool {
	return m.Root != "/" && strings.Contains(m.Optional, "master:") && !strings.Contains(m.Optional, "shared:")
}

func (u *Unit) restoreSlaves(g *carry.Guest) error {
	for _, s := range u.Slaves {
		p, err := g.Process(s.PID)
		if err == nil {
			err = guest.SetPropagation(p.Host, s.Path, unix.MS_SLAVE)
		}
		// One that another mount covers cannot be reached, by the container either.
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL) {
			return err
		}
	}
	return nil
}
