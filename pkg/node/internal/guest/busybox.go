package guest

import (
	"context"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// busybox is BusyBox's init, as in Alpine.
type busybox struct{ program }

func (busybox) Examine(root *guestfs.Root, _ []string) (Needs, error) {
	return Needs{Terminal: readInittab(root).gettyOnConsole}, nil
}

func (busybox) Halt(_ context.Context, p Process) bool { return p.signal(unix.SIGUSR2) }
