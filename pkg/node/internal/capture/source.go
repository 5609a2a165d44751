package capture

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
)

// Source has the files for new volumes: an archive, or a copy on this host.
type Source struct {
	Manifest backup.Manifest
	// Fill writes a volume into an empty directory. Call it for each of Names, in order; the files are intact only if all calls succeed.
	Fill func(ctx context.Context, name, dir string, o tartree.Options) error
	// Skip, which may be nil, is called in the place of Fill for a volume that is not wanted.
	Skip func(name string) error
}

// Names lists the root, and then the volumes that the source has.
func (s Source) Names() []string { return append([]string{""}, s.Manifest.Volumes...) }

// FromArchive unpacks an archive.
func FromArchive(in *backup.Reader) Source {
	return Source{Manifest: in.Manifest, Fill: func(ctx context.Context, name, dir string, o tartree.Options) error {
		o.Tree = backup.VolumeTree(name)
		return tartree.Extract(ctx, in, dir, o)
	}}
}

// Source copies the files, by reflinks where the file system has them.
func (f Files) Source() Source {
	m := f.Manifest
	m.Volumes = f.Volumes()
	return Source{Manifest: m, Fill: func(ctx context.Context, name, dir string, o tartree.Options) error {
		i := slices.IndexFunc(f.Trees, func(t Tree) bool { return t.Name == name })
		return tartree.Copy(ctx, f.Trees[i].Dir, f.IDBase, dir, o)
	}}
}

// Shelf has the files that tasks keep for clones on the same node, by the original's CTID.
type Shelf struct{ kept sync.Map }

type keptFiles struct{ Files }

// Keep offers files until end is called, after which they may change.
func (s *Shelf) Keep(f Files) (end func()) {
	s.kept.Store(f.Manifest.CTID, &keptFiles{f})
	return func() { s.kept.Delete(f.Manifest.CTID) }
}

// Use calls use with the files of a container. It fails unless they were kept for all that time.
func (s *Shelf) Use(ctid string, use func(Source) error) error {
	if before, ok := s.kept.Load(ctid); ok {
		err := use(before.(*keptFiles).Source())
		if after, _ := s.kept.Load(ctid); after == before {
			return err
		}
	}
	return fmt.Errorf("the task of its original %s has ended too early; try again", ctid)
}
