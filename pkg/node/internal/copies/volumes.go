package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// addVolume makes an empty volume of a live copy, which gets its place only when it is complete.
func (s *Store) addVolume(ctx context.Context, c cluster.Container, v cluster.Volume) (err error) {
	stage := s.StageDir(c.CTID, "volume")
	if err := errors.Join(s.RemoveStage(stage), sys.MakeDirs(0o700, stage, s.VolumeDir(c.CTID))); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.RemoveStage(stage)) }()
	staged := s.Storage.Volume(c, v, StageRoot(stage), false)
	if err := CreateFor(ctx, c, staged); err != nil {
		return err
	}
	if err = sys.SyncFS(staged.Path); err == nil {
		err = s.liveVolume(c, v).Commit(ctx, staged)
	}
	if err != nil {
		return staged.Named(err)
	}
	return s.SyncCommit(c.CTID, stage)
}

// AddNewVolumes makes the volumes that a change in progress adds. One that the container has had before is never made anew, empty.
func (s *Store) AddNewVolumes(ctx context.Context, c cluster.Container) error {
	for _, v := range s.Volumes(c)[1:] {
		var err error
		switch {
		case sys.Exists(v.Path):
		case isNew(c, v.Name):
			err = s.addVolume(ctx, c, v.Volume)
		default:
			err = fmt.Errorf("volume %s is missing on this node; restore %s, see 'copies %s' for a copy that has it, or delete the volume", v.Name, v.Path, c.CTID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DropNewVolumes undoes [Store.AddNewVolumes]. A volume with files in it stays.
func (s *Store) DropNewVolumes(ctx context.Context, c cluster.Container) (err error) {
	for _, v := range s.Volumes(c)[1:] {
		if isNew(c, v.Name) && isEmpty(v.Path) {
			err = errors.Join(err, s.deleteVolume(ctx, c, v.Volume))
		}
	}
	return err
}

func isNew(c cluster.Container, name string) bool {
	if c.AttachmentsBefore == nil {
		return false
	}
	_, had := c.Spec.WithAttachments(*c.AttachmentsBefore).Volume(name)
	return !had
}

func isEmpty(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return err == io.EOF
}

// CheckListed refuses a copy with files in a volume that its record lacks, as after the cluster's state was restored: a migration or a
// backup would leave them out.
func (s *Store) CheckListed(c cluster.Container) error {
	if err := s.CheckListedHere(c); err != nil || c.Spec.SharedStorage() == "" {
		return err
	}
	return checkListed(c, filepath.Join(s.cfg.Storage[c.Spec.SharedStorage()], c.CTID, "volumes"))
}

// CheckListedHere is CheckListed without the directory on shared storage.
func (s *Store) CheckListedHere(c cluster.Container) error {
	return checkListed(c, s.VolumeDir(c.CTID))
}

func checkListed(c cluster.Container, dir string) error {
	for _, path := range entries(dir, "*") {
		if _, listed := c.Spec.Volume(filepath.Base(path)); !listed && !strings.Contains(filepath.Base(path), ".") && !isEmpty(path) {
			return fmt.Errorf("its node has a volume %[1]s of it that its parameters lack; add it with 'set %[2]s --volume %[1]s,...'", filepath.Base(path), c.CTID)
		}
	}
	return nil
}

// UnlistedVolumes returns the paths of the volumes of a live copy that c lacks. It follows no link, since shared storage may hang.
func (s *Store) UnlistedVolumes(c cluster.Container) []string {
	return slices.DeleteFunc(entries(s.VolumeDir(c.CTID), "*"), func(path string) bool {
		if _, listed := c.Spec.Volume(filepath.Base(path)); listed || strings.Contains(filepath.Base(path), ".") {
			return true
		}
		fi, err := os.Lstat(path)
		return err != nil || fi.IsDir() && isEmpty(path)
	})
}

// LostVolumes names the volumes of a live copy whose files are not there.
func (s *Store) LostVolumes(c cluster.Container) (names []string) {
	for _, v := range s.Volumes(c) {
		if !s.Storage.Present(v.Path) {
			names = append(names, v.Name)
		}
	}
	return names
}
