package move

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
)

// hostTroubles are words in CRIU's log that blame a host or the transfer of memory.
var hostTroubles = []string{"No space left on device", "Cannot allocate memory", "Input/output error", "Too many open files in system",
	"Stale file handle", "killed by signal 9", "page-xfer"}

// lateMessage is what CRIU says of a netlink socket that was empty at the freeze: the kernel's timers do not stop with the processes.
const lateMessage = "netlink: The socket has data to read"

// classified marks an error of a dump or a restore, which may be nil, if CRIU has failed on the container's state.
func classified(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, rootcopy.ErrBroken) {
		return err
	}
	text := err.Error()
	if strings.Contains(text, lateMessage) {
		return fmt.Errorf("the kernel has sent a netlink message to a frozen process; try again: %w", err)
	}
	if !errors.Is(err, criu.ErrFailed) || slices.ContainsFunc(hostTroubles, func(s string) bool { return strings.Contains(text, s) }) {
		return err
	}
	return &migrate.UncarriedError{Err: err}
}
