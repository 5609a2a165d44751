package container

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestid"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// createAttempt stands for a migration's id in the name of the staging directory of Create.
const createAttempt = "create"

// Create implements [node.Runtime]. The record that it leaves has run generation 0: no order to start or stop has been carried out.
func (r *Runtime) Create(ctx context.Context, c cluster.Container, templateTar string) error {
	err := r.createWith(ctx, c, func(root string, omitted *unpack.Omissions) error {
		if err := r.populate(ctx, c, templateTar, root, omitted); err != nil {
			return fmt.Errorf("unpack template: %w", err)
		}
		if err := guestid.Renew(root, hostname(c)); err != nil {
			return fmt.Errorf("give it its own identity: %w", err)
		}
		return r.writeNames(root, c)
	})
	if err != nil {
		return fmt.Errorf("create %s: %w", c.CTID, err)
	}
	return nil
}

// rootFiller writes the files of a new container into root, and notes the attributes that it has to leave out.
type rootFiller func(root string, omitted *unpack.Omissions) error

// createWith makes a container from the files of fill.
func (r *Runtime) createWith(ctx context.Context, c cluster.Container, fill rootFiller) error {
	defer r.locks.lock(c.CTID)()
	if err := checkIDs(c); err != nil {
		return err
	}
	rec, ok, err := r.held(c.CTID)
	if err != nil {
		return err
	}
	if ok {
		if rec.Epoch != c.Epoch {
			return fmt.Errorf("this host holds a copy of epoch %d, not %d", rec.Epoch, c.Epoch)
		}
		return nil
	}
	stage := r.stageDir(c.CTID, createAttempt)
	if err := r.removeStage(stage); err != nil {
		return err
	}
	if err := r.create(ctx, c, fill, stage); err != nil {
		return errors.Join(err, r.unstage(c, stage))
	}
	return nil
}

func checkIDs(c cluster.Container) error {
	if c.CTID == "" {
		return errors.New("a container without a CTID")
	}
	for _, d := range c.CTID {
		if d < '0' || d > '9' {
			return fmt.Errorf("CTID %q is not a number", c.CTID)
		}
	}
	if c.Spec.Privileged != (c.IDBase == 0) {
		return fmt.Errorf("container %s: privileged is %t, but its range of ids begins at %d", c.CTID, c.Spec.Privileged, c.IDBase)
	}
	return nil
}

func (r *Runtime) create(ctx context.Context, c cluster.Container, fill rootFiller, stage string) error {
	if err := os.MkdirAll(stage, 0o755); err != nil {
		return err
	}
	root, err := r.newRoot(ctx, c, stage)
	if err != nil {
		return err
	}
	if err := os.Lchown(root, int(c.IDBase), int(c.IDBase)); err != nil {
		return err
	}
	rec := recordOf(c)
	rec.RunGen = 0
	if err := writeRecord(stageRecord(stage), rec); err != nil {
		return err
	}
	var omitted unpack.Omissions
	if err := fill(root, &omitted); err != nil {
		return err
	}
	rec.Omitted = omitted.String()
	if c.Spec.Storage != "" {
		return r.publish(ctx, c, rec, stage, root)
	}
	return r.goLive(ctx, stage, rec)
}

// populate fills a new root from its template.
func (r *Runtime) populate(ctx context.Context, c cluster.Container, templateTar, root string, omitted *unpack.Omissions) error {
	limit := c.Spec.Limits().DiskBytes
	into := func(dir string, idBase uint32) error {
		o := unpack.Options{IDBase: idBase, IDRange: cluster.IDRange, MaxBytes: limit}
		if dir == root { // what other roots are copied from has to be whole
			o.Omitted = omitted
		}
		return unpack.File(ctx, templateTar, dir, o)
	}
	if c.Spec.Storage != "" || c.Spec.Layout == cluster.LayoutImage || limit > 0 && uint64(fileSize(templateTar)) > limit { // unpack checks the limit
		return into(root, c.IDBase)
	}
	return r.roots.Populate(ctx, root, c.Digest, c.IDBase, into)
}

// newRoot makes the directory that a new container's files go into, on the file system that they are to stay on.
func (r *Runtime) newRoot(ctx context.Context, c cluster.Container, stage string) (string, error) {
	if c.Spec.Storage == "" {
		if err := r.roots.Driver(c.Spec.Layout).Create(ctx, stageRoot(stage), c.Spec.Disk()); err != nil {
			return "", err
		}
		return r.files(ctx, stageRoot(stage))
	}
	s, err := r.storage(c.Spec.Storage)
	if err != nil {
		return "", err
	}
	return s.Stage(c.CTID, c.Epoch)
}

// unstage removes what a failed create has made.
func (r *Runtime) unstage(c cluster.Container, stage string) error {
	err := r.removeStage(stage)
	if c.Spec.Storage != "" {
		if s, serr := r.storage(c.Spec.Storage); serr == nil {
			err = errors.Join(err, s.Unstage(c.CTID, c.Epoch))
		}
	}
	return err
}

// publish is goLive for a root on shared storage.
func (r *Runtime) publish(ctx context.Context, c cluster.Container, rec Record, stage, root string) error {
	s, err := r.storage(c.Spec.Storage)
	if err != nil {
		return err
	}
	if err := syncFS(root); err != nil {
		return err
	}
	if err := r.record(ctx, rec); err != nil {
		return err
	}
	if err := s.Publish(c.CTID, c.Epoch); err != nil {
		return err
	}
	if err := r.link(c.CTID, s); err != nil {
		return err
	}
	return r.removeStage(stage)
}

// goLive makes a complete staging directory the live copy: its files are synced, then the record is written, then the root is renamed into
// place, which is the moment from which on the copy counts. Repeating it after a crash completes it.
func (r *Runtime) goLive(ctx context.Context, stage string, rec Record) error {
	root := stageRoot(stage)
	if _, err := os.Lstat(root); errors.Is(err, fs.ErrNotExist) {
		if _, ok, err := r.held(rec.CTID); err != nil || !ok {
			return errors.Join(fmt.Errorf("%s has neither a staged nor a live root", rec.CTID), err)
		}
		if err := r.record(ctx, rec); err != nil {
			return err
		}
		return r.removeStage(stage)
	}
	if err := syncFS(root); err != nil {
		return err
	}
	if err := r.record(ctx, rec); err != nil {
		return err
	}
	if err := failpoint.Do(ctx, failpoint.HostLive, func() error { return renameDurably(root, r.rootDir(rec.CTID)) }); err != nil {
		return fmt.Errorf("put the root in place: %w", err)
	}
	return r.removeStage(stage)
}

// syncFS makes everything durable on the file system that holds path.
func syncFS(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := unix.Syncfs(int(d.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", path, err)
	}
	return nil
}
