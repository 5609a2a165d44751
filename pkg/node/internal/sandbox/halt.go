package sandbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// defaultStopTimeout is how long init has when the container names no time.
const defaultStopTimeout = 30 * time.Second

// AskToHalt asks init to end and gives it its time. It fails only if ctx ends.
func (h *Host) AskToHalt(ctx context.Context, c cluster.Container, pid int) error {
	timeout := c.StopTimeout
	if timeout <= 0 {
		timeout = defaultStopTimeout
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil // it ended meanwhile
	}
	defer unix.Close(fd)
	deadline := time.Now().Add(timeout)
	asked := h.halt(ctx, c.CTID, pid, timeout)
	if !asked {
		h.log.Info("init takes no request to halt", "ctid", c.CTID)
	}
	for asked && ctx.Err() == nil {
		left := time.Until(deadline)
		if left <= 0 {
			h.log.Warn("init did not halt in time and is killed", "ctid", c.CTID, "timeout", timeout)
			break
		}
		// In short steps, to see that ctx ended.
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		n, err := unix.Poll(fds, int(min(left, 100*time.Millisecond).Milliseconds())+1)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for init: %w", err)
		}
		if n > 0 {
			break
		}
	}
	return ctx.Err()
}

// halt asks in the way that this kind of init understands, and tells whether it asked. A program of an unknown kind that does not handle
// SIGTERM is not waited for, since the kernel drops signals to pid 1 that it has no handler for.
func (h *Host) halt(ctx context.Context, ctid string, pid int, timeout time.Duration) bool {
	exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	var sig unix.Signal
	switch base := strings.TrimSuffix(filepath.Base(exe), " (deleted)"); { // a package upgrade may have replaced it
	case base == "systemd":
		sig = sigHaltSystemd
		// Early in its boot the signal would be dropped.
		for end := time.Now().Add(timeout); !sys.Catches(pid, sig) && sys.Living(pid) && time.Now().Before(end) && ctx.Err() == nil; {
			sys.Sleep(ctx, 10*time.Millisecond)
		}
	case strings.HasPrefix(base, "busybox"):
		sig = unix.SIGUSR2
	case base == "init": // sysvinit: go to runlevel 0, and if nobody can be told so, a power failure
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		code, err := h.exec(ctx, ctid, node.ExecSpec{Argv: []string{"/sbin/telinit", "0"}, Stdin: bytes.NewReader(nil), Stdout: io.Discard,
			Stderr: io.Discard})
		if err == nil && code == 0 {
			return true
		}
		sig = unix.SIGPWR
	default:
		sig = unix.SIGTERM
	}
	return (sig != unix.SIGTERM || sys.Catches(pid, sig)) && unix.Kill(pid, sig) == nil
}

// sigHaltSystemd is SIGRTMIN+3 as the C library counts.
const sigHaltSystemd = unix.Signal(37)
