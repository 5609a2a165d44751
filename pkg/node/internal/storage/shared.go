package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/nfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/volume"
)

// A volume on shared storage lies in its container's directory there (pkg/node/volume), and its entry on the node's disk is a symbolic link
// to it. So removing a copy leaves the files to whoever owns them by then, and everything that asks "is there a copy?" looks at the local
// disk only, which answers also when the storage does not.

// sharedDriver is the driver of one volume on shared storage.
type sharedDriver struct {
	store  *Store
	volume cluster.Volume
	ctid   string
	epoch  cluster.Epoch
	staged bool // Create makes it in a new directory of the container, which counts from Commit on
	first  bool // among the container's volumes there

	fresh bool // the container has had none there, so a directory with its CTID and an earlier epoch is not its own

	privileged bool // the container is
}

func (d *sharedDriver) open() (*volume.Storage, error) { return d.store.Shared(d.volume.Storage) }

// beside returns the volume's directory, given the one that the container's root has, or would have, on the storage.
func (d *sharedDriver) beside(root string) string {
	if d.volume.IsRoot() {
		return root
	}
	return filepath.Join(filepath.Dir(root), "volumes", d.volume.Name)
}

// Create makes the link first, so that a crash leaves nothing staged that nothing leads to.
func (d *sharedDriver) Create(_ context.Context, path string, _ cluster.Disk) error {
	s, err := d.open()
	if err != nil {
		return err
	}
	dir := d.beside(s.Root(d.ctid))
	if d.staged {
		dir = d.beside(s.StagedRoot(d.ctid, d.epoch))
	}
	if err := os.Symlink(dir, path); err != nil {
		return err
	}
	if owner, missing := s.Owner(d.ctid); d.first && (d.staged || errors.Is(missing, fs.ErrNotExist) || d.fresh && owner.Epoch < d.epoch) {
		if _, err := s.Stage(d.ctid, d.epoch); err != nil {
			return err
		}
	}
	if !d.staged {
		if err := s.Publish(d.ctid, d.epoch); err != nil { // only a claim, if the container has its directory
			return err
		}
	}
	return os.MkdirAll(dir, 0o755)
}

func (d *sharedDriver) Mount(_ context.Context, path string) (string, error) {
	if dir, err := os.Readlink(path); err == nil {
		return dir, nil
	}
	return d.Place(path) // it stays where it is in a migration
}

func (d *sharedDriver) Place(string) (string, error) {
	s, err := d.open()
	if err != nil {
		return "", err
	}
	dir := d.beside(s.Root(d.ctid))
	if !sys.Exists(dir) { // another host may have added it since this one last looked
		err = nfs.Refresh(s.Path())
	}
	return dir, err
}

func (d *sharedDriver) Commit(ctx context.Context, staged Volume, path string) error {
	s, err := d.open()
	if err != nil {
		return err
	}
	if stage, ok := sharedStage(staged.Path); ok && sys.Exists(stage) {
		if err := s.Publish(d.ctid, staged.shared.epoch); err != nil {
			return err
		}
	}
	if err := claim(ctx, s, d.ctid, d.epoch); err != nil {
		return err
	}
	if d.first { // for all of them: a backup may read them before any start
		if err := nfs.Refresh(s.Path()); err != nil {
			return err
		}
	}
	if err := os.Symlink(d.beside(s.Root(d.ctid)), path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

func (*sharedDriver) Resize(context.Context, string, cluster.Disk) error { return nil }
func (*sharedDriver) Usage(string) (Usage, bool)                         { return Usage{}, false }
func (*sharedDriver) Disks(string) []string                              { return nil }
func (*sharedDriver) Remove(path string) error                           { return os.Remove(path) }
func (d *sharedDriver) Home() string                                     { return d.store.cfg.Storage[d.volume.Storage] }

// sharedStage returns the unpublished directory on shared storage that a link leads into.
func sharedStage(path string) (string, bool) {
	dir, err := os.Readlink(path)
	if dir = filepath.Dir(dir); filepath.Base(dir) == "volumes" {
		dir = filepath.Dir(dir)
	}
	return dir, err == nil && volume.IsStage(dir)
}

// Shared opens a shared storage by the name that the operator gave it. Opened at each use: it may have been mounted meanwhile, or another.
func (s *Store) Shared(name string) (*volume.Storage, error) {
	path, ok := s.cfg.Storage[name]
	if !ok {
		return nil, fmt.Errorf("this host has no shared storage %q", name)
	}
	shared, err := volume.OpenMounted(path, s.cfg.Node, s.cfg.StorageMarker(name))
	if err != nil {
		return nil, fmt.Errorf("storage %q: %w", name, err)
	}
	return shared, nil
}

// Reachable lists what this host can reach now.
func (s *Store) Reachable() []cluster.Storage {
	var out []cluster.Storage
	for _, name := range slices.Sorted(maps.Keys(s.cfg.Storage)) {
		shared, err := s.Shared(name)
		if err != nil {
			s.cfg.Log.Error("a shared storage can't be used", "storage", name, "err", err)
			continue
		}
		out = append(out, cluster.Storage{Name: name, ID: shared.ID()})
	}
	return out
}

// withShared calls f with the shared storage of a container, if it has one.
func (s *Store) withShared(c cluster.Container, f func(*volume.Storage) error) error {
	name := c.Spec.SharedStorage()
	if name == "" {
		return nil
	}
	shared, err := s.Shared(name)
	if err != nil {
		return err
	}
	return f(shared)
}

// Reach tells why this host cannot use a container's shared storage.
func (s *Store) Reach(c cluster.Container) error {
	return s.withShared(c, func(*volume.Storage) error { return nil })
}

// Claim makes sure that this host still has the right to the container's shared volumes under c's epoch.
func (s *Store) Claim(ctx context.Context, c cluster.Container) error {
	return s.withShared(c, func(shared *volume.Storage) error { return claim(ctx, shared, c.CTID, c.Epoch) })
}

func claim(ctx context.Context, s *volume.Storage, ctid string, epoch cluster.Epoch) error {
	return failpoint.Do(ctx, failpoint.HostClaim, func() error { return s.Claim(ctid, epoch) })
}

// Restrict closes the container's shared volumes to the host's users.
func (s *Store) Restrict(c cluster.Container) error {
	return s.withShared(c, func(shared *volume.Storage) error { return shared.Restrict(c.CTID) })
}

// Erase deletes the container's shared volumes, unless they are another node's by now. Nothing may run in them.
func (s *Store) Erase(c cluster.Container) error {
	err := s.withShared(c, func(shared *volume.Storage) error {
		dir := filepath.Dir(shared.Root(c.CTID))
		owner, _ := shared.Owner(c.CTID) // Remove says what is wrong
		if left, _ := os.ReadDir(shared.Root(c.CTID)); len(left) > 0 && c.Spec.Storage == "" && owner.Node == s.cfg.Node && owner.Epoch <= c.Epoch {
			kept := filepath.Join(shared.Path(), ".kept") // a failover has left that root behind
			return errors.Join(os.MkdirAll(kept, 0o700), sys.RenameDurably(dir, filepath.Join(kept, fmt.Sprint(c.CTID, ".", owner.Epoch))))
		}
		return shared.Remove(c.CTID, c.Epoch)
	})
	if errors.As(err, new(*volume.OwnedError)) {
		s.cfg.Log.Warn("the disk stays: it is another node's", "ctid", c.CTID, "err", err)
		return nil
	}
	return err
}

// hadShared tells whether c has a volume on shared storage beside those that it is just getting.
func hadShared(c cluster.Container) bool {
	c.RevertAttachments()
	return slices.ContainsFunc(c.Spec.AllVolumes(), func(v cluster.Volume) bool {
		arriving := c.Task.Open && c.Task.From != "" && c.Task.Volume != nil && c.Task.Volume.Name == v.Name
		return v.Storage != "" && !arriving
	})
}
