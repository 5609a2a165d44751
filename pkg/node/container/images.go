package container

import (
	"archive/tar"
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/network"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// devicesImage is, among CRIU's images, a tar of what is in the container's /dev and /dev/shm: they are external mounts for CRIU.
const devicesImage = "vz-devices.tar"

// devicesTrees are the parts of a device directory that travel. Device nodes do not, the target makes its own, nor do sockets, which
// CRIU makes again, nor the console's FIFO.
var devicesTrees = []string{"dev", "shm"}

const (
	// largeFile is the size in bytes from which on a file's content is copied while the container runs.
	largeFile = 64 << 10
	// neighboursRecord is in the header of the first directory: the [network.Neighbour]s of the container's network device, as JSON.
	neighboursRecord = "VZCLUSTER.neighbours"
	// sizeRecord is in the header of such a file: its size. The tar has, in the place of its content, where that is.
	sizeRecord = "VZCLUSTER.size"
)

// copiedFiles tells where the content of a file is that was copied beforehand, as [memcopy.Copier.File] does.
type copiedFiles func(dev, inode uint64) (segment uint64, pages *memory.Pages, ok bool)

// largeDevices opens the large files in a device directory.
func largeDevices(dir string) (files []*os.File) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil
	}
	defer root.Close()
	for _, tree := range devicesTrees {
		eachLarge(root, tree, 0, func(p string, _ *syscall.Stat_t) { files = appendRegular(files, root, p) })
	}
	return files
}

// mostFiles is how many are looked at in a tree. Those that are behind it come with the images.
const mostFiles = 1 << 16

// eachLarge calls visit for the large files in a tree that are on the device dev; 0: on that of the tree itself. What can't be looked at has gone.
func eachLarge(root *os.Root, tree string, dev uint64, visit func(path string, st *syscall.Stat_t)) {
	seen := 0
	_ = fs.WalkDir(root.FS(), tree, func(p string, d fs.DirEntry, err error) error {
		if seen++; seen > mostFiles {
			return fs.SkipAll
		}
		if err != nil || !d.IsDir() && !d.Type().IsRegular() {
			return nil
		}
		fi, err := d.Info()
		if err != nil {
			return nil
		}
		st, ok := fi.Sys().(*syscall.Stat_t)
		if ok && dev == 0 {
			dev = st.Dev
		}
		switch {
		case !ok:
		case st.Dev != dev && d.IsDir():
			return fs.SkipDir
		case st.Dev == dev && !d.IsDir() && st.Size >= largeFile:
			visit(p, st)
		}
		return nil
	})
}

// appendRegular opens a file. The container runs, and may put anything in the place of anything: so nothing outside of root is opened, and nothing that waits for
// somebody.
func appendRegular(files []*os.File, root *os.Root, path string) []*os.File {
	f, err := root.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return files
	}
	if fi, err := f.Stat(); err != nil || !fi.Mode().IsRegular() {
		f.Close()
		return files
	}
	return append(files, f)
}

// packDevices writes the tar. The container is frozen. neighbours and beforehand may be nil.
func packDevices(file, dir string, neighbours []network.Neighbour, beforehand copiedFiles) error {
	known, err := json.Marshal(neighbours)
	if err != nil {
		return fmt.Errorf("pack devices: %w", err)
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("pack devices: %w", err)
	}
	defer f.Close()
	buf := bufio.NewWriterSize(f, 256<<10)
	tw := tar.NewWriter(buf)
	links := map[uint64]string{}
	for _, tree := range devicesTrees {
		err := filepath.WalkDir(filepath.Join(dir, tree), func(p string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			rel, err := filepath.Rel(dir, p)
			if err != nil {
				return err
			}
			var records map[string]string
			if rel == devicesTrees[0] && neighbours != nil {
				records = map[string]string{neighboursRecord: string(known)}
			}
			return packEntry(tw, p, rel, records, links, beforehand)
		})
		if err != nil {
			return fmt.Errorf("pack devices: %w", err)
		}
	}
	if err := errors.Join(tw.Close(), buf.Flush(), f.Close()); err != nil {
		return fmt.Errorf("pack devices: %w", err)
	}
	return nil
}

func packEntry(tw *tar.Writer, file, rel string, records map[string]string, links map[uint64]string, beforehand copiedFiles) error {
	var st unix.Stat_t
	if err := unix.Lstat(file, &st); err != nil {
		return err
	}
	h := &tar.Header{Name: rel, Mode: int64(st.Mode & 0o7777), Uid: int(st.Uid), Gid: int(st.Gid), PAXRecords: records, Format: tar.FormatPAX}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		h.Typeflag = tar.TypeDir
	case unix.S_IFLNK:
		h.Typeflag = tar.TypeSymlink
		to, err := os.Readlink(file)
		if err != nil {
			return err
		}
		h.Linkname = to
	case unix.S_IFIFO:
		if rel == "dev/console" {
			return nil
		}
		h.Typeflag = tar.TypeFifo
	case unix.S_IFREG:
		h.Typeflag, h.Size = tar.TypeReg, st.Size
		if first, ok := links[st.Ino]; ok {
			h.Typeflag, h.Size, h.Linkname = tar.TypeLink, 0, first
		} else if st.Nlink > 1 {
			links[st.Ino] = rel
		}
	default:
		return nil
	}
	if h.Size >= largeFile && beforehand != nil {
		if segment, pages, ok := beforehand(st.Dev, st.Ino); ok {
			return packReference(tw, h, segment, pages)
		}
	}
	if err := tw.WriteHeader(h); err != nil {
		return err
	}
	if h.Size == 0 {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyN(tw, f, h.Size)
	return err
}

// packReference writes which pages of a segment are a file's content.
func packReference(tw *tar.Writer, h *tar.Header, segment uint64, pages *memory.Pages) error {
	var list memory.Left
	for first, n := range pages.Runs() {
		list.Add(segment, first, n)
	}
	where := list.Encode()
	h.PAXRecords = map[string]string{sizeRecord: strconv.FormatInt(h.Size, 10)}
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
	b, err := io.ReadAll(io.LimitReader(where, 1<<20))
	if err != nil {
		return 0, nil, err
	}
	runs, err = memory.DecodeLeft(b, uint64(size)/memory.PageSize+1)
	return size, runs, err
}

// copiedFile is an empty one that waits for the content which was copied beforehand.
type copiedFile struct {
	name  string
	f     *os.File
	size  int64
	runs  []memory.Run
	mtime time.Time // to keep; zero: whatever it becomes
}

// extents finds the content in the store.
func (c copiedFile) extents(store *pagestore.Store) (all []sharedmem.Extent, err error) {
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

// finish takes back what the filling has changed: it writes whole pages.
func (c copiedFile) finish() error {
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
	if store == nil {
		return fmt.Errorf("%s: its content never came", files[0].name)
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

// unpackDevices puts the content of the tar into a device directory that [Runtime.makeDevices] made. Nothing outside of it is touched,
// whatever the tar says. store has what was copied beforehand; nil: nothing was.
func unpackDevices(file, dir string, store *pagestore.Store, fill filler) (neighbours []network.Neighbour, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, fmt.Errorf("unpack devices: %w", err)
	}
	defer f.Close()
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("unpack devices: %w", err)
	}
	defer root.Close()
	var later []copiedFile
	tr := tar.NewReader(bufio.NewReaderSize(f, 256<<10))
	h, err := tr.Next()
	for ; err == nil; h, err = tr.Next() {
		if later, err = unpackEntry(root, h, tr, later); err != nil {
			break
		}
		if known, ok := h.PAXRecords[neighboursRecord]; ok {
			_ = json.Unmarshal([]byte(known), &neighbours) // else it asks for them
		}
	}
	if err == io.EOF {
		err = fillFiles(later, store, fill)
	} else {
		closeCopied(later)
	}
	if err != nil {
		return nil, fmt.Errorf("unpack devices: %w", err)
	}
	return neighbours, nil
}

// unpackEntry makes what an entry says. Files whose content was copied beforehand are empty, and added to later.
func unpackEntry(root *os.Root, h *tar.Header, content io.Reader, later []copiedFile) ([]copiedFile, error) {
	name := path.Clean(h.Name)
	tree, _, _ := strings.Cut(name, "/")
	if !filepath.IsLocal(name) || (tree != "dev" && tree != "shm") {
		return later, fmt.Errorf("entry %q", h.Name)
	}
	mode := os.FileMode(h.Mode) & 0o777
	var err error
	switch h.Typeflag {
	case tar.TypeDir:
		if err = root.Mkdir(name, mode); errors.Is(err, os.ErrExist) {
			err = nil
		}
	case tar.TypeSymlink:
		if err = root.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return later, err
		}
		if err = root.Symlink(h.Linkname, name); err != nil {
			return later, err
		}
		return later, root.Lchown(name, h.Uid, h.Gid)
	case tar.TypeLink:
		return later, root.Link(h.Linkname, name)
	case tar.TypeFifo:
		err = mkfifo(root, name)
	case tar.TypeReg:
		later, err = writeFile(root, name, h, content, later)
	default:
		return later, fmt.Errorf("entry %q of type %q", h.Name, h.Typeflag)
	}
	if err != nil {
		return later, err
	}
	// The owner first: a change of owner clears the set-id bits.
	if err := root.Lchown(name, h.Uid, h.Gid); err != nil {
		return later, err
	}
	return later, root.Chmod(name, mode|specialBits(h.Mode))
}

func specialBits(mode int64) (m os.FileMode) {
	for bit, flag := range map[int64]os.FileMode{0o4000: os.ModeSetuid, 0o2000: os.ModeSetgid, 0o1000: os.ModeSticky} {
		if mode&bit != 0 {
			m |= flag
		}
	}
	return m
}

func writeFile(root *os.Root, name string, h *tar.Header, content io.Reader, later []copiedFile) ([]copiedFile, error) {
	f, err := root.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600) // a filler maps it
	if err != nil {
		return later, err
	}
	if _, ok := h.PAXRecords[sizeRecord]; !ok {
		_, err = io.Copy(f, content)
		return later, errors.Join(err, f.Close())
	}
	size, runs, err := readReference(h, content)
	return append(later, copiedFile{name: name, f: f, size: size, runs: runs}), err
}

func mkfifo(root *os.Root, name string) error {
	d, err := root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer d.Close()
	return unix.Mknodat(int(d.Fd()), path.Base(name), unix.S_IFIFO|0o600, 0)
}
