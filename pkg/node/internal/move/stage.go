package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/consolelog"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// arriving is the container as this host is to have it, under the epoch that the commit gives it.
func arriving(a migrate.Attempt) cluster.Container {
	c := a.Arrived()
	c.Epoch = a.Epoch + 1
	return c
}

func (e *Engine) stage(a migrate.Attempt) string { return e.copies.StageDir(a.Container.CTID, a.ID) }

// staged lists the volumes that an attempt is bringing. Those that it does not copy are found on their storage.
func (e *Engine) staged(a migrate.Attempt) []storage.Volume {
	return e.copies.Staged(arriving(a), e.stage(a))
}

// Reserve implements [migrate.TargetEngine].
func (e *Engine) Reserve(ctx context.Context, a migrate.Attempt) (string, error) {
	defer e.copies.Lock(a.Container.CTID)()
	root, err := e.reserve(ctx, a)
	return root, failed("reserve", a, err)
}

func (e *Engine) reserve(ctx context.Context, a migrate.Attempt) (root string, err error) {
	if err := cmp.Or(e.mayReceive(a), checkProofs(a)); err != nil {
		return "", err
	}
	if err := e.copies.Stage(copies.RecordOf(a.Arrived()), e.stage(a)); err != nil {
		return "", err
	}
	if a.Standby {
		if err := e.standby.Lend(ctx, a.Container, e.stage(a)); err != nil {
			return "", err
		}
	}
	for _, v := range e.staged(a) {
		dir := v.Path
		if a.Copies(v.Volume) {
			dir, err = v.Receive(ctx)
		} else if v.IsRoot() {
			err = os.MkdirAll(dir, 0o755) // it receives nothing
		}
		if err != nil {
			return "", v.Named(err)
		}
		root = cmp.Or(root, dir)
	}
	return root, durable.SyncDir(e.stage(a))
}

// mayReceive refuses while this host holds a copy, whatever its epoch: an owner would overwrite itself, and a dead copy has to be
// removed by an order that names it.
func (e *Engine) mayReceive(a migrate.Attempt) error {
	ctid := a.Container.CTID
	rec, ok, err := e.copies.Held(ctid)
	if err != nil {
		return err
	}
	if ok {
		return fmt.Errorf("this host holds a copy of epoch %d", rec.Epoch)
	}
	if t, other := e.target(a); other {
		return errors.New("another attempt to move it here is open")
	} else if t != nil && t.Restoring() {
		return errors.New("it is being restored")
	}
	var need uint64
	for _, v := range e.staged(a) {
		if !v.Shared() {
			need += v.Bytes
		}
	}
	free, err := sys.Free(e.copies.PrivateDir())
	if err == nil && free < need && (!a.Standby || !e.standby.Has(ctid)) {
		return fmt.Errorf("%d MiB of disk free, %d MiB reserved", free>>20, need>>20)
	}
	return errors.Join(err, e.copies.Storage.Reach(a.Arrived()))
}

// Identities implements [migrate.Identifier].
func (e *Engine) Identities(ctx context.Context, a migrate.Attempt) []string {
	return checkpoint.Identities(ctx, a.Container, e.staged(a))
}

// Staged implements [migrate.TargetEngine].
func (e *Engine) Staged(a migrate.Attempt) (string, bool) {
	root := e.staged(a)[0].Path
	fi, err := os.Stat(root)
	return root, err == nil && fi.IsDir()
}

// ImportConsoleLog implements [migrate.TargetEngine].
func (e *Engine) ImportConsoleLog(_ context.Context, a migrate.Attempt, file string) error {
	to := e.consoles.LogFile(a.Container.CTID)
	if err := os.MkdirAll(filepath.Dir(to), 0o750); err != nil {
		return fmt.Errorf("import console log: %w", err)
	}
	err := moveLog(file+consolelog.Rotated, to+consolelog.Rotated)
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = moveLog(file, to)
	}
	if err != nil {
		return fmt.Errorf("import console log: %w", err)
	}
	return nil
}

func moveLog(file, to string) error {
	err := os.Rename(file, to)
	if errors.Is(err, unix.EXDEV) {
		var b []byte
		if b, err = os.ReadFile(file); err == nil {
			err = errors.Join(durable.WriteFile(to, b, 0o640), os.Remove(file))
		}
	}
	return err
}

// AddFormer implements [migrate.TargetEngine].
func (e *Engine) AddFormer(ctx context.Context, a migrate.Attempt, l *basis.Library) error {
	return e.copies.AddFormer(ctx, a.Container.CTID, l)
}

// DropsCache implements [migrate.CacheDropper]. Cgroup v1 does not charge writeback to a page's owner.
func (*Engine) DropsCache(a migrate.Attempt) bool {
	return cgroup.Throttled(a.Container.Spec) && cgroups.IsCgroup2UnifiedMode()
}

// TryStart implements [migrate.StartProver].
func (e *Engine) TryStart(ctx context.Context, a migrate.Attempt, staged bool) error {
	var volumes []storage.Volume
	if staged {
		volumes = e.staged(a)
	}
	return e.boxes.Try(ctx, a.Arrived(), volumes, filepath.Join(e.stage(a), "trial"))
}

// CheckNetworks implements [migrate.StartProver].
func (e *Engine) CheckNetworks(a migrate.Attempt) error { return e.net.CheckBridges(a.Container) }

// Discard implements [migrate.TargetEngine].
func (e *Engine) Discard(ctx context.Context, a migrate.Attempt) error {
	ctid := a.Container.CTID
	defer e.copies.Lock(ctid)()
	t, other := e.target(a)
	if t != nil {
		t.End()
		e.setTarget(a, nil)
	}
	_, ok, err := e.copies.Held(ctid)
	errs := []error{err, e.checkpoints.EndRestore(ctx, a.ID)}
	if keep := a.Container.KeepBelow > a.Epoch; keep && !ok && !other && err == nil && !a.Arrived().Spec.AllShared() {
		if err := cmp.Or(e.boxes.Clean(ctid), e.keepStaged(ctx, a)); err != nil {
			return failed("set aside "+a.ID+" of", a, err)
		}
	}
	// Names of processes, devices and mounts carry no attempt: they are another's if another attempt is open, or if the container has
	// come here by another, even if its root is missing now.
	if ours := sys.Exists(e.stage(a)) || !sys.Exists(e.copies.ConfPath(ctid)); !ok && !other && err == nil && ours {
		errs = append(errs, e.boxes.Clean(ctid), e.lifecycle.Forget(ctid))
	}
	if a.Standby && !other {
		errs = append(errs, e.standby.TakeBack(ctx, ctid))
	}
	errs = append(errs, e.copies.KeepFormer(a.Container, a.ID), e.copies.RemoveStage(e.stage(a)), os.RemoveAll(e.checkpoints.ImageDir(a.ID)))
	return failed("discard "+a.ID+" of", a, errors.Join(errs...))
}
