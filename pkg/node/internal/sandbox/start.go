package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/internal/apparmor"
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/launch"
	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Boot makes everything that a running container has, up to its running init. After an error, call [Host.Clean].
func (h *Host) Boot(ctx context.Context, c cluster.Container) (warning string, err error) {
	b, err := h.Box(c, Boot)
	if err != nil {
		return "", err
	}
	lc, s, err := b.Assemble(ctx)
	if err != nil {
		return "", err
	}
	logged := sys.FileSize(h.consoles.LogFile(c.CTID))
	if err := h.FinishStart(ctx, c, lc); err != nil {
		return "", err
	}
	if !survivesStart(ctx, s.InitProcessPid, s.InitProcessStartTime) {
		return "", diag.Mark(cluster.CodeInitFailed, cluster.ContainerRef(c.CTID), h.startFailure(c, logged))
	}
	return b.withStorageWarning(b.needs.Warning), nil
}

// warn adds to what whoever starts it is told.
func (b *Box) warn(text string) {
	b.needs.Warning = strings.TrimPrefix(b.needs.Warning+"; "+text, "; ")
}

// findInit identifies a container's init, unless its parameters do.
func findInit(c cluster.Container, root string) guest.Init {
	if c.Spec.InitSystem == cluster.InitSystemd {
		return guest.SystemdIn(root, initArgs(c)[0])
	}
	return guest.FindInit(root, initArgs(c)[0])
}

// Assemble makes a container without its network, whose init waits to be executed.
func (b *Box) Assemble(ctx context.Context) (*libcontainer.Container, *libcontainer.State, error) {
	h := b.host
	if err := b.SetUp(ctx); err != nil {
		return nil, nil, err
	}
	req := launch.Request{StateRoot: h.StateRoot(), CTID: b.CTID, Config: b.config(), Args: initArgs(b.Container), Env: initEnv(b.Container)}
	dir := b.asApplication(&req)
	if b.boots != nil {
		req.Env = append(req.Env, b.boots.Env()...)
	}
	output, err := h.launcher.CreateInit(req, monitor.Config{StatusFile: h.StatusFile(b.CTID), Cgroups: cgroup.Dirs(b.Cgroups)}, h.SetApart)
	if err != nil && strings.Contains(err.Error(), req.Args[0]) { // libcontainer has only a text for a program that it cannot run
		err = diag.Mark(cluster.CodeInitFailed, cluster.ContainerRef(b.CTID), err)
	}
	if err != nil {
		return nil, nil, err
	}
	defer output.Close()
	lc, err := libcontainer.Load(h.StateRoot(), b.CTID)
	if err != nil {
		return nil, nil, err
	}
	s, err := lc.State()
	if err != nil {
		return nil, nil, err
	}
	b.Init = s.InitProcessPid
	if err := b.Attach(ctx); err != nil {
		return nil, nil, err
	}
	if err := launch.ConnectOutput(output, dir); err != nil || b.Mode == Trial {
		return lc, s, err
	}
	return lc, s, os.Remove(markIncomplete.path(b.DeviceDir()))
}

// SetApart is for the thread that a container's first process comes from, which must end afterwards.
func (h *Host) SetApart() {
	if err := apparmor.Enter(); err != nil {
		h.log.Warn("the host's AppArmor profiles apply in a container; see 'vznode check'", "err", err)
	}
	if err := network.OwnTable(); err != nil {
		h.log.Debug("containers share the host's table of connections, so their moves take some milliseconds more", "err", err)
	}
}

// FinishStart lets an init run that waits at its exec FIFO, after its network is there.
func (h *Host) FinishStart(ctx context.Context, c cluster.Container, lc *libcontainer.Container) error {
	if markIncomplete.isSet(h.DeviceDir(c.CTID)) {
		return errors.New("its set-up was interrupted")
	}
	s, err := lc.State()
	if err != nil {
		return err
	}
	n, _ := h.net.Of(c)
	if err := h.net.Attach(ctx, c, n, s.InitProcessPid, nil); err != nil {
		return err
	}
	if err := h.copies.Claim(ctx, c); err != nil { // again, right before its first instruction: what came before may have taken long
		return err
	}
	if err := failpoint.Do(ctx, failpoint.HostRun, lc.Exec); err != nil {
		return diag.Mark(cluster.CodeInitFailed, cluster.ContainerRef(c.CTID), fmt.Errorf("run %q: %w", initArgs(c), err))
	}
	h.watch.add(c.CTID, s.InitProcessPid)
	h.closeEntrance(c.CTID)
	if c.Spec.AllShared() || c.Failover.From != "" || len(c.Kept) > 0 || c.Spec.Net.Needs() != nil { // it, or an address from a pool, may have been elsewhere before
		if err := hostnet.Announce(ctx, n); err != nil {
			h.log.Warn("container not announced; its network learns it from its traffic", "ctid", c.CTID, "err", err)
		}
	}
	return nil
}

const (
	// A start succeeds once init has lived for minStartWatch and sleeps, or has lived for maxStartWatch.
	minStartWatch = 200 * time.Millisecond
	maxStartWatch = 2 * time.Second
	// StatusPatience is how long a monitor may take to record the status of an init that has ended.
	StatusPatience = 2 * time.Second
)

// WantsReboot tells whether a stopped container ended by a reboot inside. Its last start order then counts as not carried out, so the
// agent starts it again under the usual rules for leases and migrations.
func (h *Host) WantsReboot(rec copies.Record, patience time.Duration) bool {
	_, reboot := h.Exit(rec, patience)
	return reboot
}

// Exit says how the init of a stopped container has ended, if that was by itself and is no reboot.
func (h *Host) Exit(rec copies.Record, patience time.Duration) (how cluster.Warning, reboot bool) {
	status, ok := monitor.Read(h.StatusFile(rec.CTID), patience)
	if !ok || rec.RunGen == 0 {
		return how, false
	}
	if status.Reboot() {
		return how, true
	}
	code := cluster.CodeExited
	if status.Crashed() {
		code = cluster.CodeCrashed
	}
	return cluster.Warning{RunGen: rec.RunGen, Text: "init " + status.String(), Diagnostic: cluster.Diagnostic{Code: code}}, false
}

// survivesStart watches a new init for a moment.
func survivesStart(ctx context.Context, pid int, startTime uint64) bool {
	begin := time.Now()
	for sys.Sleep(ctx, minStartWatch); sys.Alive(pid, startTime); sys.Sleep(ctx, 20*time.Millisecond) {
		st, _ := proc.ReadStat(pid)
		if ctx.Err() != nil || time.Since(begin) > maxStartWatch || st.State == "S" && sys.Living(pid) {
			return true
		}
	}
	return false
}

// startFailure describes an init that ended at once. logged is the size that the console log had before it ran.
func (h *Host) startFailure(c cluster.Container, logged int64) error {
	ctid, program, how := c.CTID, initArgs(c)[0], "ended"
	if status, ok := monitor.Read(h.StatusFile(ctid), StatusPatience); ok {
		how = status.String()
	}
	_ = os.Remove(h.StatusFile(ctid)) // a reboot this early would repeat for ever
	_ = h.consoles.Detach(ctid)       // flushes it
	if c.Spec.Application {
		return fmt.Errorf("its program %s right after its start; 'logs %s' has its output", how, ctid)
	}
	if sys.FileSize(h.consoles.LogFile(ctid)) == logged {
		return fmt.Errorf("init (%s) %s right after its start, without output; check --init and the template, and give --init-system systemd if it starts that", program, how)
	}
	return fmt.Errorf("init (%s) %s right after its start; 'console %s' has its output", program, how, ctid) // which viewers may not read
}
