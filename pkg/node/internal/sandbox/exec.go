package sandbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/enter"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Exec runs a process in a container, as a session that keeps it from being dumped.
func (h *Host) Exec(ctx context.Context, ctid string, e node.ExecSpec) (int, error) {
	h.session(ctid, 1)
	defer h.session(ctid, -1)
	code, err := h.exec(ctx, ctid, e)
	if err != nil {
		return code, fmt.Errorf("exec in %s: %w", ctid, err)
	}
	return code, nil
}

func (h *Host) session(ctid string, d int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sessions[ctid] += d; h.sessions[ctid] == 0 {
		delete(h.sessions, ctid)
	}
}

// Sessions counts the Exec calls that run in a container. Their processes have pipes to the outside, so CRIU cannot dump them.
func (h *Host) Sessions(ctid string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sessions[ctid]
}

func (h *Host) exec(ctx context.Context, ctid string, e node.ExecSpec) (int, error) {
	entered := h.Unpaused(ctx, ctid)
	defer entered()
	lc, st, pid, err := h.Running(ctid)
	switch {
	case len(e.Argv) == 0:
		return 0, errors.New("no command")
	case err != nil:
		return 0, err
	case st == libcontainer.Paused:
		return 0, errors.New("the container is frozen")
	case st != libcontainer.Running:
		return 0, ErrNotRunning
	}
	if e = h.besideApplication(ctid, pid, e); e.Cwd == "" {
		if e.Cwd = "/"; e.Argv[0] != "" && sys.IsDir(h.copies.RootDir(ctid)+"/root") {
			e.Cwd = "/root"
		}
	}
	dirs, err := h.CgroupDirs(ctid)
	if err != nil {
		return 0, err
	}
	_, before := dirs.PidEvents()
	code, err := enter.Run(ctx, lc, e, h.rlimits(), entered)
	if _, refused := dirs.PidEvents(); err != nil && ctx.Err() == nil && refused > before { // a command starts in a helper with several threads
		err = fmt.Errorf("the container is at its limit of processes and threads; raise it with 'set %s --numproc': %w", ctid, err)
	}
	return code, err
}
