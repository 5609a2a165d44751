package task

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

func (r *Runner) snapshotBase() string { return filepath.Join(r.cfg.DataDir, "snapshots") }

// LocalSnapshots is the directory with the archives of a container whose root is on this host's disk.
func (r *Runner) LocalSnapshots(ctid string) string { return filepath.Join(r.snapshotBase(), ctid) }

// snapshotDir has a container's archives. On shared storage it is beside the root, so that it follows a failover.
func (r *Runner) snapshotDir(c cluster.Container) (string, error) {
	root := r.copies.Root(c)
	if !root.Shared() {
		return r.LocalSnapshots(c.CTID), nil
	}
	place, err := root.Place()
	return filepath.Join(filepath.Dir(place), "snapshots"), err
}

func (r *Runner) hasSnapshotFile(c cluster.Container, name string) bool {
	dir, err := r.snapshotDir(c)
	if err == nil {
		_, err = os.Lstat(filepath.Join(dir, name))
	}
	return err == nil
}

// sparingFile is a file that does not grow into the disk's reserve.
type sparingFile struct {
	f             *os.File
	size, checked uint64
}

func (s *sparingFile) Write(p []byte) (int, error) {
	const step = 4 << 20
	if s.size += uint64(len(p)); s.size > s.checked {
		if _, err := storage.CheckRoom(filepath.Dir(s.f.Name()), step); err != nil {
			return 0, err
		}
		s.checked = s.size + step
	}
	return s.f.Write(p)
}

// writeSnapshotFile makes a file that has its name only when it is complete and durable. before is called just before it gets it.
func (r *Runner) writeSnapshotFile(ctx context.Context, c cluster.Container, name string, write func(io.Writer) error, before func(size uint64) error) error {
	dir, err := r.snapshotDir(c)
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := os.CreateTemp(dir, name+".*.part")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	out := &sparingFile{f: f}
	if err := write(out); err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close(), durable.SyncDir(filepath.Dir(dir))); err != nil {
		return err
	}
	if err := before(out.size); err != nil {
		return err
	}
	return failpoint.Do(ctx, failpoint.HostArchive, func() error { return sys.RenameDurably(f.Name(), filepath.Join(dir, name)) })
}

// counter returns what adds up bytes as the task's progress.
func (t *taskRun) counter(what string, total uint64) func(int64) {
	var done uint64
	return func(n int64) {
		done += uint64(n)
		t.Progress(what, done, total)
	}
}

func (t *taskRun) packFiles(ctx context.Context, out io.Writer, compress bool, files capture.Files) error {
	return files.Pack(ctx, out, compress, t.counter("writing the archive", files.Bytes))
}

// treeName is the directory that a snapshot of reflinks has in the place of [cluster.RootFile].
func treeName(id uint64) string { return fmt.Sprintf("%d.tree", id) }

func treeOf(archive string) (name string, ok bool) {
	digits, _, _ := strings.Cut(archive, ".")
	id, err := strconv.ParseUint(digits, 10, 64)
	return treeName(id), err == nil && archive == cluster.RootFile(id)
}

// packFile writes one archive of a snapshot, and adds its size to the result. before may be nil.
func (t *taskRun) packFile(ctx context.Context, name string, write func(io.Writer) error, before func() error) error {
	return t.writeSnapshotFile(ctx, t.c, name, write, func(size uint64) error {
		if t.result.Bytes += size; before == nil {
			return nil
		}
		return before()
	})
}

// progressReader reports how much was read.
type progressReader struct {
	io.Reader
	done uint64
	tell func(done uint64)
}

func (p *progressReader) Read(b []byte) (int, error) {
	n, err := p.Reader.Read(b)
	p.done += uint64(n)
	p.tell(p.done)
	return n, err
}

// readSnapshotFile gives read an archive of a snapshot. progress may be nil.
func (r *Runner) readSnapshotFile(c cluster.Container, name string, progress func(done, total uint64), read func(*backup.Reader) error) error {
	f, size, err := r.OpenSnapshotFile(c, name)
	if err != nil {
		return err
	}
	defer f.Close()
	var from io.Reader = f
	if progress != nil {
		from = &progressReader{Reader: f, tell: func(done uint64) { progress(done, uint64(max(size, 0))) }}
	}
	in, err := backup.NewReader(from)
	if err == nil {
		defer in.Close()
		err = read(in)
	}
	if errors.Is(err, backup.ErrDamaged) || errors.Is(err, backup.ErrTruncated) || errors.Is(err, backup.ErrNotBackup) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return err
}

// OpenSnapshotFile implements [node.TaskRunner].
func (r *Runner) OpenSnapshotFile(c cluster.Container, name string) (io.ReadCloser, int64, error) {
	dir, err := r.snapshotDir(c)
	if err != nil {
		return nil, 0, err
	}
	f, err := os.Open(filepath.Join(dir, name))
	if tree, ok := treeOf(name); ok && errors.Is(err, fs.ErrNotExist) {
		files, err := capture.Open(filepath.Join(dir, tree))
		if err != nil {
			return nil, 0, err
		}
		return files.Archive(), -1, nil
	}
	if err != nil {
		return nil, 0, err
	}
	return f, sys.FileSize(f.Name()), nil
}

// PutSnapshotFile implements [node.TaskRunner].
func (r *Runner) PutSnapshotFile(c cluster.Container, name string, content io.Reader, size int64) error {
	if r.hasSnapshotFile(c, name) {
		return fs.ErrExist
	}
	if _, err := storage.CheckRoom(r.snapshotBase(), uint64(max(size, 0))); err != nil {
		return err
	}
	write := func(out io.Writer) error {
		if size >= 0 {
			content = io.LimitReader(content, size+1)
		}
		_, err := io.Copy(out, content)
		return err
	}
	return r.writeSnapshotFile(context.Background(), c, name, write, func(got uint64) error {
		if size >= 0 && got != uint64(size) {
			return fmt.Errorf("%s: %d bytes were announced, %d came", name, size, got)
		}
		return nil
	})
}

// PruneSnapshots implements [node.TaskRunner]. It leaves what later tasks have made, so a record that is out of date does no harm.
func (r *Runner) PruneSnapshots(c cluster.Container) error {
	if rec, held, err := r.copies.Held(c.CTID); !held || rec.Epoch < c.Epoch { // the files are another copy's
		return err
	}
	if err := r.copies.NoteSnapshots(c); err != nil {
		r.log.Warn("the list of snapshots was not stored", "ctid", c.CTID, "err", err) // deleting them may make room
	}
	dir, err := r.snapshotDir(c)
	if err != nil {
		return err
	}
	keep := append(c.SnapshotFiles(), resumedFile(c.Suspended.ID))
	for _, s := range c.Snapshots {
		keep = append(keep, treeName(s.ID))
	}
	stages, err := r.swapDirs(c) // a rollback that was cut short may have left one on shared storage
	if err != nil {
		return err
	}
	if len(stages) > 1 && filepath.Dir(stages[1]) != dir {
		err = pruneDir(filepath.Dir(stages[1]), c, nil)
	}
	return errors.Join(err, pruneDir(dir, c, keep))
}

func pruneDir(dir string, c cluster.Container, keep []string) error {
	err := sys.RemoveEntries(dir, func(name string) bool {
		digits, _, _ := strings.Cut(name, ".")
		id, err := strconv.ParseUint(digits, 10, 64)
		return err != nil || id > c.Task.ID || c.Unlisted.After < id && id < c.Unlisted.Before || slices.Contains(keep, name)
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
