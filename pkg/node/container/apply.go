package container

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// Apply implements [node.Runtime]. Of a running container it changes the limits, the network and the names; the rest of the spec comes into force at the next start.
func (r *Runtime) Apply(ctx context.Context, c cluster.Container) error {
	defer r.locks.lock(c.CTID)()
	if err := r.apply(ctx, c); err != nil {
		return fmt.Errorf("apply the spec of %s: %w", c.CTID, err)
	}
	return nil
}

func (r *Runtime) apply(ctx context.Context, c cluster.Container) error {
	rec, err := r.heldFor(c)
	if err != nil {
		return err
	}
	before := rec
	lc, st, pid, err := r.running(c.CTID)
	if err != nil {
		return err
	}
	if st != libcontainer.Stopped {
		cfg := lc.Config()
		cg := *cfg.Cgroups
		cg.Resources = resources(c.Spec)
		cfg.Cgroups = &cg
		if err := reclaimTo(r.taskCgroup(c), cg.Resources.Memory); err != nil {
			return err
		}
		if err := lc.Set(cfg); err != nil {
			return err
		}
		if err := r.fitDevices(c); err != nil {
			return err
		}
		m, _, err := r.newCgroups(c)
		if err != nil {
			return err
		}
		if err := r.setHostLimits(m.GetPaths(), c, rec.Spec.Spec); err != nil {
			return err
		}
	}
	if old := rec.Spec.Spec.Disk(); c.DiskBefore != nil || old != c.Spec.Disk() {
		// The epoch must not wait for a change that may fail. SpecGen does, so that a next agent finishes it.
		rec.Epoch, rec.Spec = c.Epoch, c
		if err := r.record(ctx, rec); err != nil {
			return err
		}
		if err := r.changeDisk(ctx, c, st == libcontainer.Stopped); err != nil {
			return err
		}
	}
	rec.Epoch, rec.Spec.Epoch = c.Epoch, c.Epoch
	if c.Spec.Storage != "" && rec.Epoch != before.Epoch { // the epoch is durable and the disk ours before its files are changed
		if err := r.record(ctx, rec); err != nil {
			return err
		}
	}
	if err := r.claim(ctx, c); err != nil {
		return err
	}
	// A failure here is the guest's or the network's. It must not keep the epoch back, or no later order would be carried out.
	failure := r.applyNetwork(ctx, before.Spec, c, st != libcontainer.Stopped, pid)
	if failure == nil {
		rec.SpecGen, rec.Spec = c.SpecGen, c
	}
	if err := r.record(ctx, rec); err != nil {
		return err
	}
	return errors.Join(failure, r.applyHA(ctx, c, st))
}

func (r *Runtime) applyHA(ctx context.Context, c cluster.Container, st libcontainer.Status) error {
	switch {
	case st == libcontainer.Stopped:
		return nil
	case !c.Spec.HA:
		return r.unwatch(ctx, c.CTID, true)
	case r.guard != nil && r.guard.Watched(c.CTID):
		return nil
	}
	return r.watchOver(ctx, c)
}

// Remove implements [node.Runtime].
func (r *Runtime) Remove(ctx context.Context, ctid string, epoch cluster.Epoch) error {
	defer r.locks.lock(ctid)()
	if err := r.remove(ctx, ctid, epoch); err != nil {
		return fmt.Errorf("remove %s: %w", ctid, err)
	}
	return nil
}

func (r *Runtime) remove(ctx context.Context, ctid string, epoch cluster.Epoch) error {
	rec, ok, err := r.held(ctid)
	if err != nil {
		return err
	}
	if ok && rec.Epoch != epoch {
		return nil
	}
	if !ok {
		// What a Create of this epoch or an interrupted Remove left.
		stage := r.stageDir(ctid, createAttempt)
		if half, err := readRecord(stageRecord(stage)); err == nil && half.Epoch == epoch {
			if err := r.removeStage(stage); err != nil {
				return err
			}
		}
		rec, err := readRecord(r.confPath(ctid))
		if err == nil && rec.Epoch == epoch {
			err = r.forget(ctid)
		}
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return errors.Join(err, r.roots.Remove(r.retiredDir(ctid, epoch)))
	}
	if err := failpoint.Do(ctx, failpoint.HostKill, func() error { return r.clean(ctid) }); err != nil {
		return err
	}
	if err := r.checkUnmounted(ctid); err != nil {
		return err
	}
	retired, err := failpoint.Get(ctx, failpoint.HostRetire, func() (string, error) { return r.retire(ctid, epoch) })
	if err != nil {
		return err
	}
	if err := r.forget(ctid); err != nil {
		return err
	}
	r.log.Info("container removed", "ctid", ctid, "epoch", epoch)
	return r.roots.Remove(retired)
}

func (r *Runtime) retiredDir(ctid string, epoch cluster.Epoch) string {
	return filepath.Join(r.retiredBase(), fmt.Sprintf("%s.%d", ctid, epoch))
}

// retire takes the root of a copy out of its place, which is the moment from which on the copy no longer counts. Nothing may run in it.
func (r *Runtime) retire(ctid string, epoch cluster.Epoch) (string, error) {
	to := r.retiredDir(ctid, epoch)
	if err := r.roots.Remove(to); err != nil {
		return "", err
	}
	if err := renameDurably(r.rootDir(ctid), to); err != nil {
		return "", fmt.Errorf("retire %s: %w", ctid, err)
	}
	return to, nil
}

// forget removes a copy's record and log, after its root is gone.
func (r *Runtime) forget(ctid string) error {
	r.account(ctid).Close()
	defer r.accounts.Delete(ctid)
	defer r.stoppedMeters.Delete(ctid)
	if err := os.RemoveAll(filepath.Dir(r.consoleLog(ctid))); err != nil {
		return err
	}
	if err := os.Remove(r.confPath(ctid)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	r.disk.forget(ctid)
	if err := errors.Join(lazypages.Forget(r.memoryRecord(ctid)), removeIfThere(r.statusFile(ctid)), r.forgetTasks(ctid)); err != nil {
		return err
	}
	return syncDir(r.confDir())
}
