// Package capture holds the files of a container's volumes as of one instant: copied while it runs, packed into an archive, or kept as a tree.
//
// A copy has the layout of an unpacked archive (package backup), with the owners that the host sees.
package capture

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
)

// Tree is the directory of one volume. The root has no name.
type Tree struct{ Name, Dir string }

// Files are trees that nobody changes, the root first.
type Files struct {
	Manifest backup.Manifest
	IDBase   uint32              // of the owners
	Trees    []Tree              `json:"-"`
	Bytes    uint64              // of content; 0: not known
	Exclude  *cluster.Exclusions `json:"-"` // what Pack leaves out
}

// Volumes names the trees beside the root.
func (f Files) Volumes() (names []string) {
	for _, t := range f.Trees[1:] {
		names = append(names, t.Name)
	}
	return names
}

// Pack writes an archive. progress, which may be nil, is told how many bytes of content were packed since its last call.
func (f Files) Pack(ctx context.Context, out io.Writer, compress bool, progress func(int64)) error {
	m := f.Manifest
	m.Volumes = f.Volumes()
	w, err := backup.NewWriter(out, m, compress)
	if err != nil {
		return err
	}
	for _, t := range f.Trees {
		o := tartree.Options{Tree: backup.VolumeTree(t.Name), IDBase: f.IDBase, Progress: progress, Omit: f.omitted(t)}
		if err := tartree.Pack(ctx, w, t.Dir, o); err != nil {
			return t.named(err)
		}
	}
	return w.Finish()
}

// Archive is Pack for a reader, who must close it.
func (f Files) Archive() io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(f.Pack(context.Background(), w, true, nil)) }()
	return r
}

func (t Tree) named(err error) error {
	if err == nil || t.Name == "" {
		return err
	}
	return fmt.Errorf("volume %s: %w", t.Name, err)
}

const indexName = "files.json"

// Seal makes a finished copy in dir durable, such that [Open] finds it under any name. It returns how many bytes the files take, shared or not.
func (f Files) Seal(ctx context.Context, dir string) (uint64, error) {
	used, err := fstree.MeasureDir(ctx, dir)
	if err != nil {
		return 0, err
	}
	f.Manifest.Volumes, f.Bytes = f.Volumes(), used.Bytes
	index, err := os.OpenFile(filepath.Join(dir, indexName), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, err
	}
	defer index.Close()
	if err := json.NewEncoder(index).Encode(f); err != nil {
		return 0, err
	}
	return used.Bytes, os.NewSyscallError("syncfs", unix.Syncfs(int(index.Fd())))
}

// Open finds a sealed copy.
func Open(dir string) (f Files, err error) {
	raw, err := os.ReadFile(filepath.Join(dir, indexName))
	if err != nil {
		return f, err
	}
	if err := json.Unmarshal(raw, &f); err != nil {
		return f, fmt.Errorf("%s is damaged: %w", filepath.Join(dir, indexName), err)
	}
	for _, name := range append([]string{""}, f.Manifest.Volumes...) {
		f.Trees = append(f.Trees, Tree{name, filepath.Join(dir, backup.VolumeTree(name))})
	}
	return f, nil
}
