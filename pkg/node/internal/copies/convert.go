package copies

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// convertAttempt stands for a migration's id in the name of the staging directory of a conversion.
const convertAttempt = "convert"

// Convert copies a volume of a stopped container into a new one with the layout and limits of its spec, and exchanges the two in one rename.
// Whichever a crash leaves staged is swept.
func (s *Store) Convert(ctx context.Context, c cluster.Container, v storage.Volume) error {
	stage := s.StageDir(c.CTID, convertAttempt)
	from, err := v.Mount(ctx)
	if err != nil {
		return err
	}
	if err := s.checkRoomForCopy(ctx, from); err != nil {
		return err
	}
	if err := errors.Join(s.RemoveStage(stage), os.Mkdir(stage, 0o700)); err != nil {
		return err
	}
	defer func() {
		if err := s.RemoveStage(stage); err != nil {
			s.log.Warn("an old root is not removed until the agent's next start", "dir", stage, "err", err)
		}
	}()
	next := s.Storage.Volume(c, v.Volume, StageRoot(stage), true)
	to, err := next.Create(ctx)
	if err != nil {
		return err
	}
	if err = storage.CopyTree(ctx, from, to, storage.Shift{}); err == nil {
		err = sys.SyncFS(to)
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("its files do not fit; give more --diskspace or --diskinodes, or free space on the node: %w", err)
	}
	if err != nil {
		return err
	}
	err = failpoint.Do(ctx, failpoint.HostLive, func() error {
		return unix.Renameat2(unix.AT_FDCWD, next.Path, unix.AT_FDCWD, v.Path, unix.RENAME_EXCHANGE)
	})
	if err != nil {
		return fmt.Errorf("put the root in place: %w", err)
	}
	s.log.Info("root converted", "ctid", c.CTID, "path", v.Path, "layout", v.Layout.OrDir())
	return errors.Join(durable.SyncDir(filepath.Dir(v.Path)), durable.SyncDir(stage))
}

// checkRoomForCopy keeps a conversion from filling the disk under other containers.
func (s *Store) checkRoomForCopy(ctx context.Context, dir string) error {
	used, err := fstree.MeasureDir(ctx, dir)
	if err != nil {
		return err
	}
	free, err := sys.Free(s.PrivateDir())
	if need := used.Bytes + used.Bytes/16 + cluster.MinImage; err == nil && free < need {
		return fmt.Errorf("a second copy of its files needs %d MiB, and the node has %d MiB free; free space there, or migrate it first", need>>20, free>>20)
	}
	return err
}
