package checkpoint

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

const (
	// largeFile is the size in bytes from which on a file's content is copied while the container runs.
	largeFile = 64 << 10
	// sizeRecord is in the header of such a file: its size. The tar has, in the place of its content, where that is.
	sizeRecord = "VZCLUSTER.size"
)

// copiedFiles tells where the content of a file is that was copied beforehand, as [memcopy.Copier.File] does.
type copiedFiles func(dev, inode uint64) (segment uint64, pages *memory.Pages, ok bool)

// largeDevices opens the large files in a device directory.
func largeDevices(dir string) (files []*os.File) {
	for _, tree := range devicesTrees {
		files = openLarge(files, filepath.Join(dir, tree))
	}
	return files
}

// leastRoom is what a container cannot fill before the agent has let go of a file that it has deleted.
const leastRoom = 32 << 20

// openLarge adds the large files of a mount. It leaves a small tmpfs that has less room to the freeze.
func openLarge(files []*os.File, dir string) []*os.File {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || fs.Blocks > 0 && max(fs.Bfree, fs.Blocks-fs.Bfree)*uint64(fs.Bsize) < leastRoom {
		return files
	}
	eachLarge(dir, func(_ string, f *os.File, _ *unix.Stat_t) { files = appendLarge(files, f) })
	return files
}

// mostLarge is how many are kept open. The others come with the images.
const mostLarge = 1 << 12

func appendLarge(files []*os.File, f *os.File) []*os.File {
	if len(files) == mostLarge {
		f.Close()
		return files
	}
	return append(files, f)
}

// mostFiles is how many are looked at in a tree. Those that are behind it come with the images.
const mostFiles = 1 << 16

// walkWithCursor is [fstree.Walk] for a visitor that opens entries itself.
func walkWithCursor(dir string, o fstree.WalkOptions, visit func(*fstree.Cursor, *fstree.Entry) error) error {
	root, err := fstree.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	c := fstree.NewCursor(root)
	defer c.Close()
	return fstree.Walk(context.Background(), dir, o, func(e *fstree.Entry) error { return visit(c, e) })
}

// eachLarge opens the large files of a mount for visit, which has to close them. The container may run, and put anything in the place of
// anything. What can't be looked at comes with the images.
func eachLarge(dir string, visit func(path string, f *os.File, st *unix.Stat_t)) {
	seen := 0
	_ = walkWithCursor(dir, fstree.WalkOptions{Changing: true, Mount: func(*fstree.Path) bool { return false }}, func(c *fstree.Cursor, e *fstree.Entry) error {
		if seen++; seen > mostFiles {
			return fs.SkipAll
		}
		if !e.IsRegular() || e.Size < largeFile {
			return nil
		}
		fd, err := c.Open(e.Path, unix.O_RDONLY)
		if err != nil {
			return nil
		}
		var st unix.Stat_t
		if unix.Fstat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
			return unix.Close(fd)
		}
		visit(e.Path.Text(), os.NewFile(uintptr(fd), e.Path.Name()), &st)
		return nil
	})
}

// packReference writes which pages of a segment are a file's content.
func packReference(tw *tar.Writer, h *tar.Header, segment uint64, pages *memory.Pages) error {
	var list memory.Left
	for first, n := range pages.Runs() {
		list.Add(segment, first, n)
	}
	where := list.Encode()
	if h.PAXRecords == nil {
		h.PAXRecords = map[string]string{}
	}
	h.PAXRecords[sizeRecord] = strconv.FormatInt(h.Size, 10)
	h.Size = int64(len(where))
	if err := tw.WriteHeader(h); err != nil {
		return err
	}
	_, err := tw.Write(where)
	return err
}

// readReference reads what packReference wrote.
func readReference(h *tar.Header, where io.Reader) (size int64, runs []memory.Run, err error) {
	if size, err = strconv.ParseInt(h.PAXRecords[sizeRecord], 10, 64); err != nil || size < 0 {
		return 0, nil, fmt.Errorf("%s: no size", h.Name)
	}
	if h.Size > 1<<28 {
		return 0, nil, fmt.Errorf("%s: too many extents", h.Name)
	}
	b, err := io.ReadAll(where)
	if err != nil {
		return 0, nil, err
	}
	runs, err = memory.DecodeLeft(b, uint64(size)/memory.PageSize+1)
	return size, runs, err
}

// copiedFile is an empty one that waits for its content: runs that were copied beforehand, or packed extents.
type copiedFile struct {
	name    string
	f       *os.File
	size    int64
	runs    []memory.Run
	packed  []fstree.Extent
	content io.Reader // of packed
	mtime   time.Time // to keep; zero: whatever it becomes
}

// extents finds the content in the store. For packed content they only allocate.
func (c copiedFile) extents(store *pagestore.Store) (all []sharedmem.Extent, err error) {
	for _, x := range c.packed {
		first, end := uint64(x.Offset)/memory.PageSize, (uint64(x.Offset+x.Length)+memory.PageSize-1)/memory.PageSize
		all = append(all, sharedmem.Extent{To: c.f, First: first, Pages: end - first})
	}
	if store == nil && c.content == nil {
		return nil, errors.New("its content never came")
	}
	for _, r := range c.runs {
		for p := range store.Runs(memory.Space{Shared: true, ID: r.Space.ID}, r.First, r.Pages) {
			if p.Missing {
				return nil, p.NeverArrived()
			}
			from, at := p.Place()
			all = append(all, sharedmem.Extent{To: c.f, First: p.First, Pages: p.N, From: from, At: at})
		}
	}
	return all, nil
}

// finish writes packed content, and takes back what the filling has changed: it writes whole pages.
func (c copiedFile) finish() error {
	for _, x := range c.packed {
		if _, err := io.CopyN(io.NewOffsetWriter(c.f, x.Offset), c.content, x.Length); err != nil {
			return err
		}
	}
	if err := c.f.Truncate(c.size); err != nil || c.mtime.IsZero() {
		return err
	}
	at := unix.NsecToTimespec(c.mtime.UnixNano())
	return os.NewSyscallError("utimensat", unix.UtimesNanoAt(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", c.f.Fd()), []unix.Timespec{at, at}, 0))
}

func closeCopied(files []copiedFile) {
	for _, c := range files {
		c.f.Close()
	}
}

// filler writes pages so that they count as the container's memory.
type filler func([]sharedmem.Extent) error

// fillFiles writes the content of files, and closes them whatever happens.
func fillFiles(files []copiedFile, store *pagestore.Store, fill filler) error {
	defer closeCopied(files)
	if len(files) == 0 {
		return nil
	}
	for some := range slices.Chunk(files, filesAtOnce) {
		if err := fillSome(some, store, fill); err != nil {
			return err
		}
	}
	return nil
}

// filesAtOnce keeps a filler, which has two descriptors for each file, below the usual limit of 1024.
const filesAtOnce = 400

func fillSome(files []copiedFile, store *pagestore.Store, fill filler) error {
	var all []sharedmem.Extent
	for _, c := range files {
		extents, err := c.extents(store)
		if err == nil {
			err = c.f.Truncate(c.size)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		all = append(all, extents...)
	}
	if err := fill(all); err != nil {
		return err
	}
	for _, c := range files {
		if err := c.finish(); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}
