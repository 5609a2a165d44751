package sandbox

import (
	"context"
	"errors"
	"io"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/internal/health"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/enter"
)

// Systemd implements [health.Prober].
func (h *Host) Systemd(ctid string) bool { return markSystemd.isSet(h.DeviceDir(ctid)) }

// Probe implements [health.Prober].
func (h *Host) Probe(ctx context.Context, ctid string, argv []string, stdout, stderr io.Writer) (int, error) {
	if _, busy := h.probes.LoadOrStore(ctid, true); busy {
		return 0, errors.New("an earlier check has not ended")
	}
	defer h.probes.Delete(ctid)
	entered := h.Unpaused(ctx, ctid)
	defer entered()
	lc, st, pid, err := h.Running(ctid)
	switch {
	case err != nil:
		return 0, err
	case st == libcontainer.Stopped:
		return 0, health.ErrStopped
	case st != libcontainer.Running:
		return 0, errors.New("the container is frozen or starting")
	}
	group, err := h.probeGroup(ctid)
	if err != nil {
		return 0, err
	}
	if !group.Fits() {
		return 0, health.ErrFull
	}
	e := h.besideApplication(ctid, pid, node.ExecSpec{Argv: argv, Cwd: "/", Stdout: stdout, Stderr: stderr})
	return enter.RunIn(ctx, group, lc, e, h.rlimits(), entered)
}

func (h *Host) probeGroup(ctid string) (cgroup.Probe, error) {
	dirs, err := h.CgroupDirs(ctid)
	if err != nil {
		return cgroup.Probe{}, err
	}
	return cgroup.ProbeOf(dirs)
}

// EndProbes kills the health checks that a former agent has left, which no dump would take.
func (h *Host) EndProbes() {
	for _, ctid := range h.Known() {
		group, err := h.probeGroup(ctid)
		if err != nil {
			continue // it does not run
		}
		h.probes.Store(ctid, true)
		go func() { // a frozen process dies only with its thaw
			defer h.probes.Delete(ctid)
			if err := group.Remove(); err != nil {
				h.log.Warn("a health check was left running", "ctid", ctid, "err", err)
			}
		}()
	}
}
