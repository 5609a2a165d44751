package copies

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// CreateAttempt stands for a migration's id in the name of the staging directory of Create.
const CreateAttempt = "create"

// Filler writes the files of a new container into its empty volumes, the root first, and notes the attributes that it has to leave out.
type Filler func(volumes []storage.Volume, omitted *unpack.Omissions) error

// Create makes a container from the files of fill, unless it is here. The record has run generation 0: no order has been carried out.
func (s *Store) Create(ctx context.Context, c cluster.Container, fill Filler) error {
	defer s.Lock(c.CTID)()
	if here, err := s.heldAs(c); here || err != nil {
		return err
	}
	if err := s.MakeWay(c.CTID); err != nil { // before anything that a failure cleans up
		return err
	}
	stage := s.StageDir(c.CTID, CreateAttempt)
	if err := s.RemoveStage(stage); err != nil {
		return err
	}
	err := errors.Join(s.create(ctx, c, fill, stage), s.RemoveStage(stage))
	if _, missing := os.Lstat(s.RootDir(c.CTID)); err != nil && errors.Is(missing, fs.ErrNotExist) { // no report has this copy, so no discard would follow
		err = errors.Join(err, s.Forget(c.CTID))
	}
	return err
}

// heldAs tells whether this host holds a container for exactly c's epoch. A copy of another one is an error.
func (s *Store) heldAs(c cluster.Container) (bool, error) {
	if err := CheckIDs(c); err != nil {
		return false, err
	}
	rec, ok, err := s.Held(c.CTID)
	if ok && rec.Epoch != c.Epoch {
		return false, fmt.Errorf("this host holds a copy of epoch %d, not %d", rec.Epoch, c.Epoch)
	}
	return ok, err
}

func (s *Store) create(ctx context.Context, c cluster.Container, fill Filler, stage string) error {
	rec, volumes := RecordOf(c), s.Staged(c, stage)
	rec.RunGen = 0
	if err := s.Stage(rec, stage); err != nil {
		return err
	}
	made := slices.DeleteFunc(slices.Clone(volumes), func(v storage.Volume) bool { return Survives(c, v) })
	for _, v := range made {
		if err := CreateFor(ctx, c, v); err != nil {
			return err
		}
	}
	var omitted unpack.Omissions
	if err := fill(volumes, &omitted); err != nil {
		return err
	}
	for _, v := range made {
		if err := sys.SyncFS(v.Path); err != nil {
			return err
		}
	}
	rec.Omitted = omitted.String()
	if err := s.Record(ctx, rec); err != nil {
		return err
	}
	if err := s.Commit(ctx, c, volumes); err != nil {
		return err
	}
	return s.SyncCommit(c.CTID, stage)
}

// Survives tells whether a volume of a container that is being created has its files already: they have outlived its former node.
func Survives(c cluster.Container, v storage.Volume) bool { return c.Recovering() && v.Shared() }

// CreateFor makes an empty volume that belongs to the container's root.
func CreateFor(ctx context.Context, c cluster.Container, v storage.Volume) error {
	dir, err := v.Create(ctx)
	if err == nil {
		err = os.Lchown(dir, int(c.IDBase), int(c.IDBase))
	}
	return v.Named(err)
}

// Stage makes the staging directory of a container that has no copy here, without its volumes. Idempotent.
func (s *Store) Stage(rec Record, stage string) error {
	if err := s.MakeWay(rec.CTID); err != nil {
		return err
	}
	if err := s.removeVolumes(s.VolumeDir(rec.CTID)); err != nil { // of a copy whose removal was cut short
		return err
	}
	// It is closed to everybody: a root's own permissions come with its files.
	if err := sys.MakeDirs(0o700, stage, stageVolumes(stage)); err != nil {
		return err
	}
	return errors.Join(WriteRecord(StageRecord(stage), rec), durable.SyncDir(s.StagingBase()))
}

// Commit makes staged volumes those of c, the root last. The record must be durable before. Idempotent; [Store.SyncCommit] has to follow.
func (s *Store) Commit(ctx context.Context, c cluster.Container, staged []storage.Volume) error {
	if len(staged) > 1 {
		if err := durable.MkdirAll(s.VolumeDir(c.CTID), 0o700); err != nil {
			return err
		}
	}
	for i, v := range slices.Backward(s.Volumes(c)) {
		if err := v.Commit(ctx, staged[i]); err != nil {
			return fmt.Errorf("put its files in place: %w", v.Named(err))
		}
	}
	return nil
}

// SyncCommit makes the new names of committed volumes durable.
func (s *Store) SyncCommit(ctid, stage string) error {
	dirs := []string{s.PrivateDir(), stage}
	if sys.Exists(s.VolumeDir(ctid)) {
		dirs = append(dirs, s.VolumeDir(ctid), s.volumeBase(), stageVolumes(stage))
	}
	for _, dir := range dirs {
		if err := durable.SyncDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Attach takes hold of a container whose volumes are all on shared storage. The record with the new epoch is durable before the storage is
// touched (R8).
func (s *Store) Attach(ctx context.Context, c cluster.Container) error {
	defer s.Lock(c.CTID)()
	if here, err := s.heldAs(c); here || err != nil {
		return err
	}
	if !c.Spec.AllShared() {
		return errors.New("some of its volumes are on another node's own disk")
	}
	if err := s.MakeWay(c.CTID); err != nil {
		return err
	}
	if err := errors.Join(s.Storage.Reach(c), s.removeVolumes(s.VolumeDir(c.CTID))); err != nil {
		return err
	}
	if err := s.Record(ctx, RecordOf(c)); err != nil {
		return err
	}
	stage := s.StageDir(c.CTID, "attach") // has nothing
	if err := s.Commit(ctx, c, s.Staged(c, stage)); err != nil {
		return err
	}
	return s.SyncCommit(c.CTID, stage)
}

// RemoveStage removes a staging directory with its volumes.
func (s *Store) RemoveStage(stage string) error {
	if err := errors.Join(s.Storage.Remove(StageRoot(stage)), s.removeVolumes(stageVolumes(stage))); err != nil {
		return err
	}
	return fstree.RemoveAll(stage)
}

func (s *Store) removeVolumes(dir string) error {
	if !sys.Exists(dir) {
		return nil
	}
	if err := sys.Sweep(dir, s.Storage.Remove, nil); err != nil {
		return err
	}
	return os.Remove(dir)
}

// formerFor is how long the files of an aborted attempt are kept for the next one. They also go at the agent's start.
const formerFor = 15 * time.Minute

// KeepFormer takes the files of an aborted attempt out of its staging directory, if the disk has room for them and the next attempt.
func (s *Store) KeepFormer(c cluster.Container, attempt string) error {
	root, to := StageRoot(s.StageDir(c.CTID, attempt)), s.formerDir(c.CTID, attempt)
	if !sys.IsDir(root) { // an image, or on shared storage
		return nil
	}
	if err := os.Remove(root); err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil // it was empty
	}
	var st unix.Statfs_t
	if err := unix.Statfs(s.formerBase(), &st); err != nil {
		return err
	}
	need, free := c.Spec.Resources.DiskBytes, st.Bavail*uint64(st.Bsize)
	if need == 0 {
		need = st.Blocks * uint64(st.Bsize) / 2
	}
	if free < need+need/10 {
		return nil
	}
	if err := os.Rename(root, to); err != nil {
		return err
	}
	time.AfterFunc(formerFor, func() { s.dropFormer(to) })
	return nil
}

func (s *Store) dropFormer(dir string) {
	if err := s.Storage.Remove(dir); err != nil {
		s.log.Warn("files of an aborted migration are not removed until the agent's next start", "dir", dir, "err", err)
	}
}

// AddFormer adds those files to a library, and removes them when that is closed.
func (s *Store) AddFormer(ctx context.Context, ctid string, l *basis.Library) error {
	dirs, err := filepath.Glob(s.formerDir(ctid, "*"))
	for _, dir := range dirs {
		l.OnClose(func() { go s.dropFormer(dir) })
		if aerr := l.AddDir(ctx, dir); !errors.Is(aerr, fs.ErrNotExist) { // else an earlier offer has ended, and it is being removed
			err = errors.Join(err, aerr)
		}
	}
	return err
}
