package sandbox

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// defaultStopTimeout is how long init has when the container names no time.
const defaultStopTimeout = 30 * time.Second

// AskToHalt asks init to end and gives it its time. If it has to be killed, the warning says why. It fails only if ctx ends.
func (h *Host) AskToHalt(ctx context.Context, c cluster.Container, pid int) (warning string, err error) {
	timeout := c.StopTimeout
	if timeout <= 0 {
		timeout = defaultStopTimeout
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return "", nil // it ended meanwhile
	}
	defer unix.Close(fd)
	patience, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	kind := guest.RunningInit(pid)
	if s, ok := runningApplication(c, pid); ok && (s.StopSignal != "" || len(c.Spec.Init) == 0) {
		n, _ := cluster.ParseSignal(s.StopSignal) // its start has checked it
		kind = guest.StoppedBy(cmp.Or(unix.Signal(n), unix.SIGTERM))
	}
	asked := kind.Halt(patience, guest.Process{Pid: pid, Run: func(ctx context.Context, args ...string) (int, error) {
		return h.exec(ctx, c.CTID, node.ExecSpec{Argv: args, Stdin: bytes.NewReader(nil), Stdout: io.Discard, Stderr: io.Discard})
	}})
	for ctx.Err() == nil {
		// In short steps, to see that ctx ended.
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 20)
		switch {
		case err != nil && !errors.Is(err, unix.EINTR):
			return "", fmt.Errorf("wait for init: %w", err)
		case n > 0:
			return "", nil
		case patience.Err() != nil:
			return fmt.Sprintf("it was killed: its init did not shut down within %v; see 'console', or give a longer --stop-timeout", timeout), ctx.Err()
		case !asked:
			return "it was killed: its init accepts no shutdown request", nil
		}
	}
	return "", ctx.Err()
}
