package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
)

// Sweep implements [node.Runtime]. It is called before any order and before [Runtime.Run]. Containers with a kept attempt are left
// alone entirely: their migration decides. A start that the agent did not live to finish is finished: init waits at its FIFO.
func (r *Runtime) Sweep(ctx context.Context, keep map[string]bool) error {
	if err := errors.Join(r.tasks.Recover(ctx), r.standby.Recover(ctx)); err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	r.disk.mu.Lock()
	r.disk.seen, _ = os.Stat(r.copies.StagingBase()) // without it the sweep fails
	r.disk.mu.Unlock()
	if err := r.copies.SweepRecords(keep, r.standby.Took, r.forget); err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	busy, err := r.copies.SweepStaging(keep)
	if err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	errs := []error{r.checkpoints.Sweep(ctx, keep), r.copies.Sweep(ctx)}
	records, _ := filepath.Glob(r.copies.ConfPath("*")) // the pattern is valid
	for _, file := range records {
		if rec, err := copies.ReadRecord(file); err == nil { // else Copies reports it
			if err := r.boxes.Restrict(rec.Spec); err != nil {
				r.log.Error("the host's users may reach a container's files", "ctid", rec.CTID, "err", err)
			}
		}
	}
	r.boxes.EndProbes()
	remains, err := r.boxes.Remains()
	errs = append(errs, err)
	for ctid := range remains {
		if !busy[ctid] {
			errs = append(errs, r.sweepRemains(ctx, ctid))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	return nil
}

// sweepRemains cleans up after a container that no longer runs, and finishes a start.
func (r *Runtime) sweepRemains(ctx context.Context, ctid string) error {
	defer r.copies.Lock(ctid)()
	lc, st, _, err := r.boxes.Running(ctid)
	if err != nil {
		return err
	}
	rec, ok, err := r.copies.Held(ctid)
	switch lost := errors.Is(err, copies.ErrNoRecord); {
	case err != nil && !lost:
		return err
	case st == libcontainer.Running && lost: // its record is rebuilt
	case st == libcontainer.Created && ok:
		if err := r.boxes.FinishStart(ctx, rec.Spec, lc); err != nil {
			r.log.Warn("a start could not be finished", "ctid", ctid, "err", err)
			return r.boxes.Clean(ctid)
		}
		return nil
	case st == libcontainer.Stopped || !ok:
		return r.boxes.Clean(ctid)
	}
	return nil
}
