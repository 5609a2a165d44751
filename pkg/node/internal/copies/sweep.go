package copies

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Forget removes what is left of a copy whose root is gone.
func (s *Store) Forget(ctid string) error {
	// A commit puts the root in its place last. While one is staged, the volumes may be its.
	if len(entries(s.StagingBase(), ctid+".*/root")) == 0 && !s.Borrows(ctid) {
		if err := s.removeVolumes(s.VolumeDir(ctid)); err != nil {
			return err
		}
	}
	return errors.Join(sys.RemoveIfThere(s.ConfPath(ctid)), durable.SyncDir(s.ConfDir()))
}

// SweepStaging removes staging directories of attempts that are not kept and returns the containers of those that are.
func (s *Store) SweepStaging(keep map[string]bool) (busy map[string]bool, err error) {
	busy = map[string]bool{}
	err = sys.Sweep(s.StagingBase(), s.RemoveStage, func(name string) bool {
		ctid, attempt, _ := strings.Cut(name, ".")
		if keep[attempt] && attempt != CreateAttempt {
			busy[ctid] = true
			return true
		}
		return false
	})
	return busy, err
}

// Arriving tells whether a whole copy of the container is staged.
func (s *Store) Arriving(ctid string) bool {
	return len(entries(s.StagingBase(), StageRecord(ctid+".*"))) > 0
}

// SweepRecords ends the arrivals and removals that a crash has cut short. Each has left proof: a staging directory of an attempt that is not
// kept, a retired root, or a standby copy that took names. forget has to call [Store.Forget].
func (s *Store) SweepRecords(keep map[string]bool, took func(cluster.CopyName) bool, forget func(ctid string) error) error {
	es, err := os.ReadDir(s.ConfDir())
	for _, e := range es {
		ctid, ok := strings.CutSuffix(e.Name(), ".json")
		if !ok { // a temporary name
			err = errors.Join(err, os.Remove(filepath.Join(s.ConfDir(), e.Name())))
			continue
		}
		if _, missing := os.Lstat(s.RootDir(ctid)); !errors.Is(missing, fs.ErrNotExist) {
			continue
		}
		rec, _ := ReadRecord(s.ConfPath(ctid)) // a damaged one matches nothing
		switch stages := entries(s.StagingBase(), ctid+".*"); {
		case slices.ContainsFunc(stages, func(dir string) bool { return keep[filepath.Ext(dir)[1:]] }):
		case s.Arriving(ctid), sys.Exists(s.RetiredDir(ctid, rec.Epoch)), took(cluster.CopyName{CTID: ctid, Epoch: rec.Epoch}):
			for _, stage := range stages {
				err = errors.Join(err, s.Storage.Remove(StageRoot(stage)))
			}
			err = errors.Join(err, forget(ctid))
		default:
			s.log.Error("a container's root is missing; is its disk mounted?", "ctid", ctid, "root", s.RootDir(ctid))
		}
	}
	return err
}

// Sweep removes what counts as no copy, and mounts all images. [Store.SweepRecords] comes first.
func (s *Store) Sweep(ctx context.Context) error {
	if err := errors.Join(sys.Sweep(s.RetiredBase(), s.Storage.Remove, nil), sys.Sweep(s.formerBase(), s.Storage.Remove, nil)); err != nil {
		s.log.Error("files that are no longer needed cannot be removed", "err", err) // a guest has made them, and must not keep the agent from starting
	}
	if err := s.Storage.BufferImages(); err != nil {
		s.log.Error("images keep direct I/O, which can lose writes on this file system; migrate their containers", "err", err)
	}
	err := s.Storage.Sweep()
	for _, path := range append(s.entries(), entries(s.StagingBase(), "*/root", "*/volumes/*")...) {
		if _, err := s.Storage.Of(path).Mount(ctx, path); err != nil { // it fails again at its next use
			s.log.Error("an image cannot be mounted", "root", path, "err", err)
		}
	}
	return err
}

// entries lists the volumes of all live copies, and the store's own directories.
func (s *Store) entries() []string { return entries(s.PrivateDir(), "*", ".volumes/*/*") }

func entries(dir string, patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
		for _, name := range names {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}
