package container

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Start implements [node.Runtime].
func (r *Runtime) Start(ctx context.Context, c cluster.Container) error {
	defer r.locks.lock(c.CTID)()
	if err := r.start(ctx, c); err != nil {
		return fmt.Errorf("start %s: %w", c.CTID, err)
	}
	return nil
}

func (r *Runtime) start(ctx context.Context, c cluster.Container) error {
	rec, err := r.heldFor(c)
	if err != nil {
		return err
	}
	if err := checkIDs(c); err != nil {
		return err
	}
	lc, st, _, err := r.running(c.CTID)
	if err != nil {
		return err
	}
	if st == libcontainer.Paused {
		return errors.New("it is frozen")
	}
	// The epoch is durable before anything of the container is touched (R8), the order only when it was carried out: if the agent dies in between,
	// the next one carries it out.
	rec.Epoch, rec.Spec = c.Epoch, c
	if c.DiskBefore == nil { // else only Apply can tell that it is done
		rec.SpecGen = c.SpecGen
	}
	if st == libcontainer.Stopped && r.wantsReboot(rec, 0) {
		rec.RunGen--
	}
	if err := r.record(ctx, rec); err != nil {
		return err
	}
	switch st {
	case libcontainer.Running:
	case libcontainer.Created:
		if err = r.finishStart(ctx, c, lc); err != nil {
			err = errors.Join(err, r.clean(c.CTID))
		}
	default:
		err = r.startAnew(ctx, c)
	}
	if err != nil && ctx.Err() != nil {
		return err // it was the agent that ended, not the order
	}
	rec.RunGen = c.RunGen
	return errors.Join(err, r.record(ctx, rec))
}

func (r *Runtime) startAnew(ctx context.Context, c cluster.Container) error {
	r.starting.Store(c.CTID, true)
	defer r.starting.Delete(c.CTID)
	if err := removeIfThere(r.statusFile(c.CTID)); err != nil {
		return err
	}
	if err := r.claim(ctx, c); err != nil {
		return err
	}
	if err := errors.Join(r.clean(c.CTID), lazypages.Forget(r.memoryRecord(c.CTID))); err != nil { // what a former life left
		return err
	}
	if err := r.repairRoot(ctx, c.CTID); err != nil {
		return err
	}
	if err := r.planNetwork(c); err != nil {
		return errors.Join(err, r.clean(c.CTID))
	}
	if err := r.watchOver(ctx, c); err != nil {
		return errors.Join(err, r.clean(c.CTID))
	}
	if c.Spec.HA {
		// From here on the guard kills what the masters have given away; whether they had before, only the context can tell.
		if err := r.guard.Leased(ctx); err != nil {
			return errors.Join(err, r.clean(c.CTID))
		}
	}
	if err := r.launchOrResume(ctx, c); err != nil {
		return errors.Join(err, r.clean(c.CTID))
	}
	r.log.Info("container started", "ctid", c.CTID, "epoch", c.Epoch, "run_gen", c.RunGen)
	return nil
}

// heldFor returns the record of the live copy if it is the one that an order is for.
func (r *Runtime) heldFor(c cluster.Container) (Record, error) {
	rec, ok, err := r.held(c.CTID)
	if err != nil {
		return rec, err
	}
	if !ok {
		return rec, errors.New("this host holds no copy of it")
	}
	if rec.Epoch > c.Epoch {
		return rec, fmt.Errorf("the order is of epoch %d, the copy is held for %d", c.Epoch, rec.Epoch)
	}
	return rec, nil
}

// launch makes everything that a running container has, up to its running init.
func (r *Runtime) launch(ctx context.Context, c cluster.Container) error {
	if _, err := r.files(ctx, r.rootDir(c.CTID)); err != nil {
		return err
	}
	if err := r.mountRoot(c.CTID, r.rootDir(c.CTID)); err != nil {
		return err
	}
	if err := r.updateNames(r.mountPoint(c.CTID), c, c); err != nil { // a full disk must not keep it from starting
		r.log.Warn("the guest's host name and DNS files are out of date", "ctid", c.CTID, "err", err)
	}
	lc, s, err := r.setUpInit(ctx, c)
	if err != nil {
		return err
	}
	if err := os.Remove(markIncomplete.path(r.deviceDir(c.CTID))); err != nil {
		return err
	}
	logged := fileSize(r.consoleLog(c.CTID))
	if err := r.finishStart(ctx, c, lc); err != nil {
		return err
	}
	if !survivesStart(ctx, s.InitProcessPid, s.InitProcessStartTime) {
		return r.startFailure(c.CTID, initArgs(c)[0], logged)
	}
	return nil
}

// setUpInit makes a container on its mounted root, without its network. Init waits to be executed, which [markIncomplete] forbids.
func (r *Runtime) setUpInit(ctx context.Context, c cluster.Container) (*libcontainer.Container, *libcontainer.State, error) {
	if err := r.makeDevices(c.CTID, c.IDBase); err != nil {
		return nil, nil, err
	}
	if err := r.openEntrance(c); err != nil {
		return nil, nil, err
	}
	if err := r.fitDevices(c); err != nil {
		return nil, nil, err
	}
	dev := r.deviceDir(c.CTID)
	if err := markIncomplete.set(dev); err != nil {
		return nil, nil, err
	}
	systemd := guest.FindSystemd(r.mountPoint(c.CTID), initArgs(c)[0])
	if systemd != nil {
		systemd.FullSandbox = c.Spec.FullSandbox
	}
	output, err := createInit(r.launchRequest(c, systemd), r.statusFile(c.CTID), r.ownTable)
	if err != nil {
		return nil, nil, err
	}
	defer output.Close()
	lc, err := libcontainer.Load(r.stateRoot(), c.CTID)
	if err != nil {
		return nil, nil, err
	}
	s, err := lc.State()
	if err != nil {
		return nil, nil, err
	}
	if err := r.setHostLimits(s.CgroupPaths, c, cluster.Spec{}); err != nil {
		return nil, nil, err
	}
	r.mountProcFiles(ctx, c.CTID, s.InitProcessPid)
	if err := r.setUpGuest(ctx, c, systemd, s.InitProcessPid, s.CgroupPaths[""]); err != nil {
		return nil, nil, err
	}
	return lc, s, connectOutput(output)
}

// ownTable is for the thread that a container's first process comes from.
func (r *Runtime) ownTable() {
	if err := network.OwnTable(); err != nil {
		r.log.Debug("containers share the host's table of connections, so their moves take some milliseconds more", "err", err)
	}
}

// finishStart lets an init run that waits at its exec FIFO, after its network is there.
func (r *Runtime) finishStart(ctx context.Context, c cluster.Container, lc *libcontainer.Container) error {
	if markIncomplete.isSet(r.deviceDir(c.CTID)) {
		return errors.New("its set-up was interrupted")
	}
	s, err := lc.State()
	if err != nil {
		return err
	}
	n, _ := r.attachment(c)
	if err := n.Attach(ctx, s.InitProcessPid, nil); err != nil {
		return err
	}
	if err := r.claim(ctx, c); err != nil { // again, right before its first instruction: what came before may have taken long
		return err
	}
	if err := failpoint.Do(ctx, failpoint.HostRun, lc.Exec); err != nil {
		return fmt.Errorf("run %q: %w", initArgs(c), err)
	}
	r.watch.add(c.CTID, s.InitProcessPid)
	_ = r.closeEntrance(c.CTID)                            // clean tries again
	if c.Spec.Storage != "" || c.Spec.Net.Needs() != nil { // it, or an address from a pool, may have been elsewhere before
		if err := announce(ctx, n); err != nil {
			r.log.Warn("container not announced; its network learns it from its traffic", "ctid", c.CTID, "err", err)
		}
	}
	return nil
}

// announce tells the network where the container is.
func announce(ctx context.Context, n network.Interfaces) error {
	ctx = context.WithoutCancel(ctx)
	return failpoint.Do(ctx, failpoint.HostAnnounce, func() error { return n.Announce(ctx) })
}
