package container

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

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
)

// diskReserve is how much of a disk tasks leave free, for the containers that run on it and the agent's records.
const diskReserve = 64 << 20

// checkRoom returns how many bytes a task may write below dir, and fails if that is less than need.
func checkRoom(dir string, need uint64) (uint64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	free := st.Bavail * uint64(st.Bsize)
	if free < need+diskReserve {
		return 0, fmt.Errorf("%s has %d MiB free and needs at least %d: %w", dir, free>>20, (need+diskReserve)>>20+1, unix.ENOSPC)
	}
	return free - diskReserve, nil
}

func (r *Runtime) snapshotBase() string { return filepath.Join(r.cfg.DataDir, "snapshots") }

// snapshotDir has a container's archives. On shared storage it is beside the root, so that it follows a failover.
func (r *Runtime) snapshotDir(c cluster.Container) (string, error) {
	if c.Spec.Storage == "" {
		return filepath.Join(r.snapshotBase(), c.CTID), nil
	}
	s, err := r.storage(c.Spec.Storage)
	if err != nil {
		return "", err
	}
	return filepath.Join(filepath.Dir(s.Root(c.CTID)), "snapshots"), nil
}

func (r *Runtime) hasSnapshotFile(c cluster.Container, name string) bool {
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
		if _, err := checkRoom(filepath.Dir(s.f.Name()), step); err != nil {
			return 0, err
		}
		s.checked = s.size + step
	}
	return s.f.Write(p)
}

// writeSnapshotFile makes a file that has its name only when it is complete and durable. before is called just before it gets it.
func (r *Runtime) writeSnapshotFile(ctx context.Context, c cluster.Container, name string, write func(io.Writer) error, before func(size uint64) error) error {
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
	if err := errors.Join(f.Sync(), f.Close(), syncDir(filepath.Dir(dir))); err != nil {
		return err
	}
	if err := before(out.size); err != nil {
		return err
	}
	return failpoint.Do(ctx, failpoint.HostArchive, func() error { return renameDurably(f.Name(), filepath.Join(dir, name)) })
}

// pack writes an archive of a tree.
func (t *taskRun) pack(ctx context.Context, out io.Writer, compress bool, m backup.Manifest, from tree, o tartree.Options) error {
	w, err := backup.NewWriter(out, m, compress)
	if err != nil {
		return err
	}
	what := "writing the archive"
	if o.Tree == backup.MemoryTree {
		what = "writing memory"
	}
	var done uint64
	o.Progress = func(n int64) {
		done += uint64(n)
		t.Progress(what, done, from.bytes)
	}
	if err := tartree.Pack(ctx, w, from.dir, o); err != nil {
		return err
	}
	return w.Finish()
}

// packFile writes one archive of a snapshot, and adds its size to the result. before may be nil.
func (t *taskRun) packFile(ctx context.Context, name string, m backup.Manifest, from tree, o tartree.Options, before func() error) error {
	write := func(out io.Writer) error { return t.pack(ctx, out, true, m, from, o) }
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
func (r *Runtime) readSnapshotFile(c cluster.Container, name string, progress func(done, total uint64), read func(*backup.Reader) error) error {
	f, size, err := r.OpenSnapshotFile(c, name)
	if err != nil {
		return err
	}
	defer f.Close()
	var from io.Reader = f
	if progress != nil {
		from = &progressReader{Reader: f, tell: func(done uint64) { progress(done, uint64(size)) }}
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
func (r *Runtime) OpenSnapshotFile(c cluster.Container, name string) (io.ReadCloser, int64, error) {
	dir, err := r.snapshotDir(c)
	if err != nil {
		return nil, 0, err
	}
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return nil, 0, err
	}
	return f, fileSize(f.Name()), nil
}

// PutSnapshotFile implements [node.TaskRunner].
func (r *Runtime) PutSnapshotFile(c cluster.Container, name string, content io.Reader, size int64) error {
	if r.hasSnapshotFile(c, name) {
		return fs.ErrExist
	}
	if _, err := checkRoom(r.snapshotBase(), uint64(size)); err != nil {
		return err
	}
	write := func(out io.Writer) error {
		_, err := io.Copy(out, io.LimitReader(content, size+1))
		return err
	}
	return r.writeSnapshotFile(context.Background(), c, name, write, func(got uint64) error {
		if got != uint64(size) {
			return fmt.Errorf("%s: %d bytes were announced, %d came", name, size, got)
		}
		return nil
	})
}

// PruneSnapshots implements [node.TaskRunner]. It leaves what later tasks have made, so a record that is out of date does no harm.
func (r *Runtime) PruneSnapshots(c cluster.Container) error {
	dir, err := r.snapshotDir(c)
	if err != nil {
		return err
	}
	keep := append(c.SnapshotFiles(), resumedFile(c.Suspended.ID))
	err = removeEntries(dir, func(name string) bool {
		digits, _, _ := strings.Cut(name, ".")
		id, err := strconv.ParseUint(digits, 10, 64)
		return err != nil || id > c.Task.ID || slices.Contains(keep, name)
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
