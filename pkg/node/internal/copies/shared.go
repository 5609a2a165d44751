package copies

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Files on shared storage outlast their node, so a copy of its record lies beside them.

// sharePeriod is how far that copy may be behind. No order waits for it, since the storage may hang.
const sharePeriod = 500 * time.Millisecond

func (s *Store) shareRecords(ctx context.Context, storage string) {
	shared := map[string]fs.FileInfo{}
	for ; ctx.Err() == nil; sys.Sleep(ctx, sharePeriod) {
		before := maps.Clone(shared)
		clear(shared)
		for _, file := range entries(s.ConfDir(), "*.json") {
			now, err := os.Stat(file)
			if was := before[file]; err == nil && (os.SameFile(was, now) && was.ModTime().Equal(now.ModTime()) || s.shareRecord(storage, file) == nil) {
				shared[file] = now
			}
		}
	}
}

func (s *Store) shareRecord(storage, file string) error {
	rec, err := ReadRecord(file)
	if err != nil || rec.Spec.Spec.Storage != storage {
		return err
	}
	shared, err := s.Storage.Shared(storage)
	if err != nil {
		return err
	}
	if owner, err := shared.Owner(rec.CTID); err != nil || owner.Node != s.cfg.Node {
		return cmp.Or(err, errors.New("it is not claimed yet"))
	}
	return WriteRecord(StageRecord(filepath.Dir(shared.Root(rec.CTID))), rec)
}

// Survey lists the directories on a shared storage, and describes those of ctids. One call at a time can hang there.
func (s *Store) Survey(ctx context.Context, storage string, ctids []string) (all []cluster.StorageDirectory, err error) {
	entry, _ := s.surveys.LoadOrStore(storage, make(chan struct{}, 1))
	turn, _ := entry.(chan struct{})
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	shared, err := s.Storage.Shared(storage)
	if err != nil {
		return nil, err
	}
	found, err := os.ReadDir(shared.Path())
	for _, e := range found {
		d := cluster.StorageDirectory{CTID: e.Name(), Path: filepath.Join(shared.Path(), e.Name())}
		if !sys.IsCTID(d.CTID) {
			continue
		}
		if slices.Contains(ctids, d.CTID) {
			owner, unread := shared.Owner(d.CTID)
			_, missing := os.Lstat(shared.Root(d.CTID))
			if failure := cmp.Or(unread, missing); !errors.Is(failure, fs.ErrNotExist) {
				err = cmp.Or(err, failure)
			}
			d.Node, d.Epoch, d.HasRoot = owner.Node, owner.Epoch, missing == nil
			for _, path := range entries(d.Path, "volumes/*") {
				d.Volumes = append(d.Volumes, filepath.Base(path))
			}
			for _, old := range entries(d.Path, "snapshots/*.restore/old") {
				if !d.HasRoot && sys.Exists(StageRoot(filepath.Dir(old))) {
					d.HalfSwapped = old
				} else {
					d.FormerRoots = append(d.FormerRoots, old)
				}
			}
			if rec, _ := ReadRecord(StageRecord(d.Path)); rec.Epoch >= d.Epoch { // else an older agent has had it since
				d.Container = rec.Describe("").Container
			}
		}
		all = append(all, d)
	}
	for _, path := range entries(shared.Path(), ".kept/*") {
		ctid, _, _ := strings.Cut(filepath.Base(path), ".")
		all = append(all, cluster.StorageDirectory{CTID: ctid, Path: path, SetAside: true})
	}
	return all, err
}
