package copies

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	// moveAttempt stands for a migration's id in the name of the staging directory of a volume's move.
	moveAttempt = "move"
	// incomingName is a volume's name while it is copied. No operator can give it.
	incomingName = ".incoming"
	// outgoingName is its name on shared storage while it is deleted.
	outgoingName = ".outgoing"
)

// liveVolume describes a volume in its place in the live copy of c, whether or not c's spec has it.
func (s *Store) liveVolume(c cluster.Container, v cluster.Volume) storage.Volume {
	c.Spec = c.Spec.WithVolume(v)
	return s.Storage.Volume(c, v, filepath.Join(s.VolumeDir(c.CTID), v.Name), false)
}

// HasVolume tells whether a volume of the live copy of c may still be in its place.
func (s *Store) HasVolume(c cluster.Container, v cluster.Volume) bool {
	place, err := s.liveVolume(c, v).Place()
	return err != nil || sys.Exists(place)
}

// DeleteVolume deletes a volume of a stopped container with its files. It leaves its place first, so it is whole or gone. Idempotent.
func (s *Store) DeleteVolume(ctx context.Context, c cluster.Container, v cluster.Volume) error {
	defer s.Lock(c.CTID)()
	if err := s.CheckUnmounted(c); err != nil {
		return err
	}
	return s.deleteVolume(ctx, c, v)
}

func (s *Store) deleteVolume(ctx context.Context, c cluster.Container, v cluster.Volume) error {
	live := s.liveVolume(c, v)
	if live.Shared() {
		if err := s.deleteShared(ctx, c, live); err != nil {
			return err
		}
	}
	retired := filepath.Join(s.RetiredBase(), c.CTID+".volume-"+rand.Text())
	if _, err := os.Lstat(live.Path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := sys.RenameDurably(live.Path, retired); err != nil {
		return err
	}
	return s.Storage.Remove(retired)
}

// deleteShared deletes the files of v on shared storage, and with the last volume there the container's directory.
func (s *Store) deleteShared(ctx context.Context, c cluster.Container, v storage.Volume) error {
	last := true
	for _, other := range c.Spec.AllVolumes() {
		last = last && (other.Storage == "" || other.Name == v.Name)
	}
	if c.Spec = c.Spec.WithVolume(v.Volume); last && s.CheckListed(c) == nil {
		return s.Storage.Erase(c)
	}
	dir, err := v.Place()
	if err == nil {
		err = s.Claim(ctx, c)
	}
	if err != nil {
		return err
	}
	outgoing := filepath.Join(filepath.Dir(dir), outgoingName)
	if err := fstree.RemoveAll(outgoing); err != nil || !sys.Exists(dir) { // left by a crash
		return err
	}
	if err := sys.RenameDurably(dir, outgoing); err != nil {
		return err
	}
	return fstree.RemoveAll(outgoing)
}

// TakeVolume gives c the volume v: a copy of the volume name of the stopped container giver, which stays as it is. The copy gets its
// place only when it is complete and durable.
func (s *Store) TakeVolume(ctx context.Context, c cluster.Container, v cluster.Volume, giver, name string) error {
	defer s.Lock(giver)()
	rec, held, err := s.Held(giver)
	if err != nil {
		return err
	}
	original, has := rec.Spec.Spec.Volume(name)
	if !held || !has || original.IsRoot() {
		return fmt.Errorf("this host has no volume %s of container %s", name, giver)
	}
	live := s.liveVolume(c, v)
	place, err := live.Place()
	if err != nil {
		return err
	}
	if sys.Exists(place) {
		return fmt.Errorf("%s has the files of an earlier volume of this name; take them over with 'set --volume', or give this one another name with --rename", place)
	}
	from, err := s.liveVolume(rec.Spec, original).Mount(ctx)
	if err == nil && !live.Shared() {
		err = s.checkRoomForCopy(ctx, from)
	}
	if err != nil {
		return err
	}
	stage := s.StageDir(c.CTID, moveAttempt)
	if err := errors.Join(s.RemoveStage(stage), os.Mkdir(stage, 0o700), durable.MkdirAll(s.VolumeDir(c.CTID), 0o700)); err != nil {
		return err
	}
	defer func() {
		if err := s.RemoveStage(stage); err != nil {
			s.log.Warn("an old volume is not removed until the agent's next start", "dir", stage, "err", err)
		}
	}()
	v.Name = incomingName
	c.Spec = c.Spec.WithVolume(v)
	incoming := s.Storage.Volume(c, v, StageRoot(stage), false)
	if err := receiveCopy(ctx, incoming, live, from, storage.Shift{From: rec.Spec.IDBase, To: c.IDBase}); err != nil {
		if incoming.Shared() {
			err = errors.Join(err, s.deleteShared(context.WithoutCancel(ctx), c, incoming))
		}
		return err
	}
	return nil
}

// receiveCopy makes incoming with the files in the directory from, and renames it to live.
func receiveCopy(ctx context.Context, incoming, live storage.Volume, from string, ids storage.Shift) error {
	staged, err := incoming.Place()
	if err == nil && incoming.Shared() {
		err = fstree.RemoveAll(staged) // left by a crash
	}
	if err != nil {
		return err
	}
	place, err := live.Place()
	if err != nil {
		return err
	}
	to, err := incoming.Receive(ctx)
	if err != nil {
		return err
	}
	if err := storage.CopyTree(ctx, from, to, ids); err != nil {
		return err
	}
	if err := errors.Join(incoming.Limit(ctx), sys.SyncFS(to)); err != nil {
		return err
	}
	if err := failpoint.Do(ctx, failpoint.HostLive, func() error { return sys.RenameDurably(staged, place) }); err != nil || !live.Shared() {
		return err
	}
	return errors.Join(os.Symlink(place, live.Path), durable.SyncDir(filepath.Dir(live.Path)))
}
