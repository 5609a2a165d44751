package move

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
)

// hostTroubles are words in CRIU's log that blame a host or the transfer of memory.
var hostTroubles = []string{"No space left on device", "Cannot allocate memory", "Input/output error", "Too many open files in system",
	"Stale file handle", "killed by signal 9", "page-xfer"}

// classified marks an error of a dump or a restore, which may be nil, if CRIU has failed on the container's state.
func classified(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, rootcopy.ErrBroken) {
		return err
	}
	text := err.Error()
	if !errors.Is(err, criu.ErrFailed) || slices.ContainsFunc(hostTroubles, func(s string) bool { return strings.Contains(text, s) }) {
		return err
	}
	return &migrate.UncarriedError{Err: err}
}
