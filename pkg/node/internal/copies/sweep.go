package copies

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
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

// sweepRecords removes records without a root.
func (s *Store) sweepRecords(busy map[string]bool, forget func(ctid string) error) error {
	es, err := os.ReadDir(s.ConfDir())
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range es {
		ctid, ok := strings.CutSuffix(e.Name(), ".json")
		if !ok { // a temporary name
			errs = append(errs, os.Remove(filepath.Join(s.ConfDir(), e.Name())))
			continue
		}
		if _, err := os.Lstat(s.RootDir(ctid)); errors.Is(err, fs.ErrNotExist) && !busy[ctid] {
			s.log.Info("remove a record without a root", "ctid", ctid)
			errs = append(errs, forget(ctid))
		}
	}
	return errors.Join(errs...)
}

// Sweep removes what counts as no copy, but for the containers that are busy, and mounts all images. forget has to call [Store.Forget].
func (s *Store) Sweep(ctx context.Context, busy map[string]bool, forget func(ctid string) error) error {
	err := errors.Join(sys.Sweep(s.RetiredBase(), s.Storage.Remove, nil), s.Storage.Sweep(), sys.Sweep(s.formerBase(), s.Storage.Remove, nil),
		s.sweepRecords(busy, forget))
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
