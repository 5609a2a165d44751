package container

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/opencontainers/runc/libcontainer"
)

// shutdownTimeout lets a systemd guest use up the 90 s that it gives a service to stop.
const shutdownTimeout = 2 * time.Minute

// Shutdown stops a container cleanly because the host is going down. Its record does not change, so it starts again after the boot. A frozen container is
// left alone: it may be running on another node.
func (r *Runtime) Shutdown(ctx context.Context, ctid string) error {
	rec, ok, err := r.held(ctid)
	if err != nil || !ok {
		return err
	}
	if _, st, _, err := r.running(ctid); err != nil || st != libcontainer.Running {
		return err
	}
	c := rec.Spec
	c.Epoch, c.RunGen, c.Force, c.StopTimeout = rec.Epoch, rec.RunGen, false, shutdownTimeout
	return r.Stop(ctx, c)
}

// ShutdownAll is [Runtime.Shutdown] for all containers in parallel. No agent may be running.
func (r *Runtime) ShutdownAll(ctx context.Context) error {
	entries, err := os.ReadDir(r.stateRoot())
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
