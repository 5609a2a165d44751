package standby

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// droppedFile is the record of a kept copy once its removal has begun.
const droppedFile = "dropped.json"

// keptDirs returns where a kept copy is, and its snapshots, which may be on another file system.
func (s *Store) keptDirs(name cluster.CopyName) (files, snapshots string) {
	base := fmt.Sprintf("%s.%d", name.CTID, name.Epoch)
	return s.path(".kept", base), filepath.Join(s.cfg.DataDir, "kept-snapshots", base)
}

// SetAside keeps a copy in which nothing runs, with the directory of its snapshots. The caller has its lock.
func (s *Store) SetAside(ctx context.Context, rec copies.Record, snapshots string) error {
	begun, err := s.finishMoves(rec.CTID)
	if !begun {
		err = s.setAside(rec, snapshots)
	}
	return errors.Join(err, s.findKept(ctx))
}

// beginKept makes the directory of a kept copy, with its record.
func (s *Store) beginKept(rec copies.Record) (dir string, err error) {
	dir, _ = s.keptDirs(cluster.CopyName{CTID: rec.CTID, Epoch: rec.Epoch})
	if sys.Exists(copies.StageRoot(dir)) {
		return "", fmt.Errorf("another copy is kept in %s; drop that first", dir)
	}
	return dir, errors.Join(sys.MakeDirs(0o700, s.path(".kept"), dir), durable.SyncDir(s.path()), copies.WriteRecord(copies.StageRecord(dir), rec))
}

func (s *Store) setAside(rec copies.Record, snapshots string) error {
	_, keptSnapshots := s.keptDirs(cluster.CopyName{CTID: rec.CTID, Epoch: rec.Epoch})
	dir, err := s.beginKept(rec)
	if err != nil {
		return err
	}
	for _, v := range s.copies.Volumes(rec.Spec) {
		if !v.Shared() {
			_ = sys.SyncFS(v.Path) // a damaged volume is kept as it is
		}
	}
	if sys.Exists(snapshots) {
		_ = os.Symlink(keptSnapshots, filepath.Join(dir, "snapshots")) // only for the operator's convenience
	}
	s.log.Warn("a copy is kept for the operator", "ctid", rec.CTID, "epoch", rec.Epoch, "dir", dir)
	return s.moveAll(rec.CTID, []move{
		{snapshots, keptSnapshots},
		{s.copies.VolumeDir(rec.CTID), filepath.Join(dir, "volumes")},
		{s.copies.RootDir(rec.CTID), copies.StageRoot(dir)},
	})
}

// SetStagedAside is SetAside for a copy that is complete in its staging directory. A commit may have taken some of its volumes.
func (s *Store) SetStagedAside(ctx context.Context, rec copies.Record, staged []storage.Volume, snapshots string) error {
	_, keptSnapshots := s.keptDirs(cluster.CopyName{CTID: rec.CTID, Epoch: rec.Epoch})
	dir, err := s.beginKept(rec)
	if err != nil {
		return err
	}
	moves := []move{{snapshots, keptSnapshots}, {s.copies.VolumeDir(rec.CTID), filepath.Join(dir, "volumes")}}
	for _, v := range staged[1:] {
		moves = append(moves, move{v.Path, filepath.Join(dir, "volumes", v.Name)})
	}
	if !staged[0].Shared() {
		moves = append(moves, move{staged[0].Path, copies.StageRoot(dir)})
	}
	return errors.Join(s.moveAll(rec.CTID, moves), s.findKept(ctx))
}

// findKept lists the kept copies, and mounts their images.
func (s *Store) findKept(ctx context.Context) error {
	_, known := s.List()
	for _, k := range known {
		if !sys.Exists(k.Path) {
			s.forgetKept(k.CopyName)
		}
	}
	dirs, err := names(s.path(".kept"))
	for _, base := range dirs {
		ctid, number, _ := strings.Cut(base, ".")
		epoch, invalid := strconv.ParseUint(number, 10, 64)
		k := cluster.KeptReport{CopyName: cluster.CopyName{CTID: ctid, Epoch: cluster.Epoch(epoch)}, Path: s.path(".kept", base)}
		if invalid != nil || !s.addKept(k) {
			continue
		}
		volumes, _ := filepath.Glob(filepath.Join(k.Path, "volumes", "*")) // the pattern is valid
		for _, path := range append(volumes, copies.StageRoot(k.Path)) {
			if _, err := s.copies.Storage.Of(path).Mount(ctx, path); err != nil {
				s.log.Error("an image of a kept copy cannot be mounted", "path", path, "err", err)
			}
		}
	}
	return err
}

func (s *Store) addKept(k cluster.KeptReport) (isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isNew = !slices.Contains(s.kept, k); isNew {
		s.kept = append(s.kept, k)
	}
	return isNew
}

// DropKept removes a kept copy.
func (s *Store) DropKept(name cluster.CopyName) error {
	dir, snapshots := s.keptDirs(name)
	if err := sys.RenameDurably(copies.StageRecord(dir), filepath.Join(dir, droppedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := fstree.RemoveAll(snapshots); err != nil {
		return err
	}
	if err := s.copies.RemoveStage(dir); err != nil {
		return err
	}
	s.forgetKept(name)
	return nil
}

func (s *Store) forgetKept(name cluster.CopyName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = slices.DeleteFunc(s.kept, func(k cluster.KeptReport) bool { return k.CopyName == name })
}
