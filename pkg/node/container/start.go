package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// Start implements [node.Runtime].
func (r *Runtime) Start(ctx context.Context, c cluster.Container) error {
	defer r.copies.Lock(c.CTID)()
	if err := r.start(ctx, c); err != nil {
		return fmt.Errorf("start %s: %w", c.CTID, err)
	}
	return nil
}

func (r *Runtime) start(ctx context.Context, c cluster.Container) error {
	rec, err := r.copies.HeldFor(c)
	if err != nil {
		return err
	}
	if err := copies.CheckIDs(c); err != nil {
		return err
	}
	lc, st, _, err := r.boxes.Running(c.CTID)
	if err != nil {
		return err
	}
	if st == libcontainer.Paused {
		return errors.New("it is frozen")
	}
	// The epoch is durable before anything of the container is touched (R8), the order only when it was carried out: if the agent dies in between,
	// the next one carries it out.
	rec.Epoch, rec.Spec = c.Epoch, c
	if st != libcontainer.Running {
		rec.Warning = cluster.Warning{RunGen: c.RunGen}
	}
	if c.DiskBefore == nil && c.AttachmentsBefore == nil { // else only Apply can tell that it is done
		rec.SpecGen = c.SpecGen
	}
	if st == libcontainer.Stopped && r.boxes.WantsReboot(rec, 0) {
		rec.RunGen--
	}
	if err := r.copies.Record(ctx, rec); err != nil {
		return err
	}
	switch st {
	case libcontainer.Running:
	case libcontainer.Created:
		if err = r.boxes.FinishStart(ctx, c, lc); err != nil {
			err = errors.Join(err, r.boxes.Clean(c.CTID))
		}
	default:
		err = r.startAnew(ctx, c, &rec)
	}
	if err != nil && ctx.Err() != nil {
		return err // it was the agent that ended, not the order
	}
	if err != nil { // an init that the clean-up has killed has not crashed
		err = errors.Join(err, sys.RemoveIfThere(r.boxes.StatusFile(c.CTID)))
	}
	rec.RunGen = c.RunGen
	return errors.Join(err, r.copies.Record(ctx, rec))
}

func (r *Runtime) startAnew(ctx context.Context, c cluster.Container, rec *Record) error {
	r.starting.Store(c.CTID, true)
	defer r.starting.Delete(c.CTID)
	if err := sys.RemoveIfThere(r.boxes.StatusFile(c.CTID)); err != nil {
		return err
	}
	if err := r.copies.Claim(ctx, c); err != nil {
		return err
	}
	if err := errors.Join(r.boxes.Clean(c.CTID), lazypages.Forget(r.boxes.MemoryRecord(c.CTID))); err != nil { // what a former life left
		return err
	}
	if err := cmp.Or(r.copies.AddNewVolumes(ctx, c), r.copies.Repair(ctx, c)); err != nil {
		return err
	}
	warning, err := r.tasks.BootOrResume(ctx, c)
	if err != nil {
		return errors.Join(err, r.boxes.Clean(c.CTID))
	}
	if err := r.copies.CheckListed(c); err != nil {
		warning.Text = strings.TrimSuffix(err.Error()+"; "+warning.Text, "; ")
	}
	r.warn(ctx, rec, c.RunGen, warning.Diagnostic.Code, warning.Text)
	r.log.Info("container started", "ctid", c.CTID, "epoch", c.Epoch, "run_gen", c.RunGen)
	return nil
}

// warn records a warning about an order. That must come before the order's effect shows, since nobody waits any longer than for that.
func (r *Runtime) warn(ctx context.Context, rec *Record, gen uint64, code, text string) {
	if text == "" {
		return
	}
	r.log.Warn(text, "ctid", rec.CTID)
	rec.Warning = cluster.Warning{RunGen: gen, Text: text, Diagnostic: cluster.Diagnostic{Code: code}}
	_ = r.copies.Record(ctx, *rec) // the order goes on, and records it again at its end
}

// Stop implements [node.Runtime]. The generation is recorded when the container is gone: a crash in between repeats the order.
func (r *Runtime) Stop(ctx context.Context, c cluster.Container) error {
	defer r.copies.Lock(c.CTID)()
	if err := r.stop(ctx, c); err != nil {
		return fmt.Errorf("stop %s: %w", c.CTID, err)
	}
	return nil
}

func (r *Runtime) stop(ctx context.Context, c cluster.Container) error {
	rec, err := r.copies.HeldFor(c)
	if err != nil {
		return err
	}
	_, st, pid, err := r.boxes.Running(c.CTID)
	if err != nil {
		return err
	}
	if st == libcontainer.Paused && !c.Force {
		return errors.New("it is frozen: stop it with force")
	}
	if st == libcontainer.Running && !c.Force {
		warning, err := r.boxes.AskToHalt(ctx, c, pid)
		if err != nil {
			return err
		}
		r.warn(ctx, &rec, c.RunGen, cluster.CodeKilled, warning)
	}
	if err := failpoint.Do(ctx, failpoint.HostKill, func() error { return r.boxes.Clean(c.CTID) }); err != nil {
		return err
	}
	if err := sys.RemoveIfThere(r.boxes.StatusFile(c.CTID)); err != nil { // a pending reboot is void
		return err
	}
	rec.Epoch, rec.RunGen = c.Epoch, c.RunGen
	if err := r.copies.Record(ctx, rec); err != nil {
		return err
	}
	r.log.Info("container stopped", "ctid", c.CTID, "run_gen", c.RunGen)
	return nil
}

// shutdownTimeout lets a systemd guest use up the 90 s that it gives a service to stop.
const shutdownTimeout = 2 * time.Minute

// Shutdown stops a container cleanly because the host is going down. Its record does not change, so it starts again after the boot. A frozen container is
// left alone: it may be running on another node.
func (r *Runtime) Shutdown(ctx context.Context, ctid string) error {
	rec, ok, err := r.copies.Held(ctid)
	if err != nil || !ok {
		return err
	}
	if _, st, _, err := r.boxes.Running(ctid); err != nil || st != libcontainer.Running {
		return err
	}
	c := rec.Spec
	c.Epoch, c.RunGen, c.Force, c.StopTimeout = rec.Epoch, rec.RunGen, false, shutdownTimeout
	return r.Stop(ctx, c)
}

// ShutdownAll is [Runtime.Shutdown] for all containers in parallel. No agent may be running.
func (r *Runtime) ShutdownAll(ctx context.Context) error {
	entries, err := os.ReadDir(r.boxes.StateRoot())
	if err != nil {
		return err
	}
	errs := make([]error, len(entries))
	var wg sync.WaitGroup
	for i, e := range entries {
		wg.Go(func() { errs[i] = r.Shutdown(ctx, e.Name()) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
