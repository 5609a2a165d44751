package checkpoint

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
	"github.com/vzcluster/vzcluster/pkg/node/internal/twins"
)

// tmpfsArchive begins the name of CRIU's image of a tmpfs. The number of its device follows.
const tmpfsArchive = "tmpfs-dev-"

// mostArchived is how much content of files in memory may come with the images of twins, in bytes.
const mostArchived = 64 << 20

// memoryFiles is the archives of a dump: /dev, and each tmpfs. The files of twins may change their content, and nothing else but times,
// which the units set.
type memoryFiles struct {
	archives map[string]*archive // by image
}

type archive struct {
	raw     []byte
	entries map[string]archived
	// open reaches a file of the twins; nil: none of them sees all of this file system.
	open func(name string) (*os.File, error)
}

type archived struct {
	header  *tar.Header
	content []byte
	// Of a file whose content is in the page store:
	segment uint64
	pages   *memory.Pages
	size    int64
}

func referenced(h *tar.Header, content io.Reader) (archived, error) {
	size, runs, err := readReference(h, content)
	f := archived{header: h, size: size, pages: &memory.Pages{}}
	for _, r := range runs {
		f.segment = r.Space.ID
		f.pages.Add(r.First, r.Pages)
	}
	return f, err
}

func eachArchived(in io.Reader, visit func(*tar.Header, io.Reader) error) error {
	for tr := tar.NewReader(in); ; {
		h, err := tr.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = visit(h, tr)
		}
		if err != nil {
			return err
		}
	}
}

// readMemoryFiles decodes only the archives that differ from those of before, which may be nil.
func readMemoryFiles(dir string, before *memoryFiles) (memoryFiles, error) {
	all := memoryFiles{map[string]*archive{}}
	large := map[string]map[string]archived{} // by image
	raw, err := os.ReadFile(filepath.Join(dir, tmpfsImage))
	if err != nil && !os.IsNotExist(err) {
		return all, err
	}
	err = eachArchived(bytes.NewReader(raw), func(h *tar.Header, content io.Reader) error {
		f, err := referenced(h, content)
		if image := fmt.Sprintf("%s%d.tar.gz.img", tmpfsArchive, memory.FileDevice(f.segment)); f.pages.Len() > 0 { // else the archive has its hole
			if large[image] == nil {
				large[image] = map[string]archived{}
			}
			large[image][strings.TrimPrefix(h.Name, h.PAXRecords[mountRecord]+"/")] = f
		}
		return err
	})
	names, failed := quick.Names(dir)
	if err := errors.Join(err, failed); err != nil {
		return all, err
	}
	room := int64(mostArchived)
	for _, name := range names {
		if name != devicesImage && !strings.HasPrefix(name, tmpfsArchive) {
			continue
		}
		a := &archive{}
		if a.raw, err = os.ReadFile(filepath.Join(dir, name)); err != nil {
			return all, err
		}
		if before != nil && before.archives[name] != nil && bytes.Equal(before.archives[name].raw, a.raw) && len(large[name]) == 0 && !before.archives[name].refers() {
			a.entries = before.archives[name].entries
		} else if err := a.decode(name != devicesImage, large[name], &room); err != nil {
			return all, fmt.Errorf("%s: %w", name, err)
		}
		all.archives[name] = a
	}
	return all, nil
}

func (a *archive) refers() bool {
	for _, f := range a.entries {
		if f.pages != nil {
			return true
		}
	}
	return false
}

func (a *archive) decode(compressed bool, large map[string]archived, room *int64) (err error) {
	var in io.Reader = bytes.NewReader(a.raw)
	if compressed {
		if in, err = gzip.NewReader(in); err != nil {
			return err
		}
	}
	a.entries = map[string]archived{}
	return eachArchived(in, func(h *tar.Header, content io.Reader) (err error) {
		name := path.Clean(h.Name)
		f, isLarge := large[name]
		if _, sized := h.PAXRecords[sizeRecord]; sized && !compressed && h.Typeflag == tar.TypeReg {
			f, err = referenced(h, content)
		} else if !isLarge {
			if *room -= h.Size; *room < 0 {
				return fmt.Errorf("its files have more than %d MiB", mostArchived>>20)
			}
			f.content, err = io.ReadAll(content)
		}
		f.header = h
		a.entries[name] = f
		return err
	})
}

// attach finds the twins' files, and has the large ones follow the store.
func (all memoryFiles) attach(set *twins.Set, images, devices string) error {
	tables, err := mounts.ReadNamespaces(images)
	if err != nil {
		return err
	}
	if a := all.archives[devicesImage]; a != nil {
		a.open = func(name string) (*os.File, error) { return openInTmpfs(devices, ".", name) }
	}
	for namespace, table := range tables {
		viewer := set.Viewer(namespace)
		for _, m := range table.Exposed() {
			if a := all.archives[fmt.Sprintf("%s%d.tar.gz.img", tmpfsArchive, m.Device)]; a != nil && m.Root == "/" && m.Flags&unix.MS_RDONLY == 0 && viewer != 0 {
				a.open = func(name string) (*os.File, error) {
					return openInTmpfs(fmt.Sprintf("/proc/%d/root", viewer), m.Point, name)
				}
			}
		}
	}
	for _, a := range all.archives {
		for name, f := range a.entries {
			if f.pages == nil || f.pages.Len() == 0 {
				continue
			}
			if a.open == nil {
				return fmt.Errorf("%q is in a tmpfs that cannot be written to", name)
			}
			if err := set.AddFile(f.segment, f.pages, func() (*os.File, error) { return a.open(name) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// openInTmpfs opens a regular file of the tmpfs that is mounted at a point below root.
func openInTmpfs(root, point, name string) (*os.File, error) {
	top, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(top)
	mount, err := unix.Openat2(top, point, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return nil, err
	}
	defer unix.Close(mount)
	at, err := fstree.OpenBeneath(mount, name, unix.O_PATH)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", name, err)
	}
	defer unix.Close(at)
	var st unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(at, &st), unix.Fstatfs(at, &fs)); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG || fs.Type != unix.TMPFS_MAGIC {
		return nil, errors.Join(err, fmt.Errorf("%q is no file in a tmpfs", name))
	}
	return os.OpenFile(carry.OwnPath(at), os.O_RDWR, 0)
}

// compare returns what makes these files equal to those of a later dump.
func (all memoryFiles) compare(last memoryFiles) (writes []func(*twins.Update) error, err error) {
	if len(all.archives) != len(last.archives) {
		return nil, errors.New("a tmpfs has come or gone")
	}
	for image, now := range last.archives {
		was := all.archives[image]
		if was == nil {
			return nil, errors.New("a tmpfs has come or gone")
		}
		for name := range was.entries {
			if _, stays := now.entries[name]; !stays {
				return nil, fmt.Errorf("%q in a tmpfs was removed", name)
			}
		}
		for name, f := range now.entries {
			write, err := was.compare(name, f)
			if err != nil {
				return nil, fmt.Errorf("%q in a tmpfs %w", name, err)
			}
			if write != nil {
				writes = append(writes, write)
			}
		}
	}
	return writes, nil
}

func (a *archive) compare(name string, now archived) (func(*twins.Update) error, error) {
	was, known := a.entries[name]
	switch {
	case !known:
		return nil, errors.New("is new")
	case !sameAttributes(was.header, now.header) || was.segment != now.segment || (was.pages == nil) != (now.pages == nil):
		return nil, errors.New("has changed in more than its content")
	case now.pages != nil && now.pages.Len() > 0:
		return func(u *twins.Update) error { return u.CompleteFile(now.segment, now.pages, was.size, now.size) }, nil
	case bytes.Equal(was.content, now.content) && was.size == now.size && was.header.PAXRecords[sizeRecord] == now.header.PAXRecords[sizeRecord]:
		return nil, nil
	case a.open == nil || now.header.Typeflag != tar.TypeReg || now.pages != nil || isSparse(now.header) || isSparse(was.header):
		return nil, errors.New("has changed, and has holes or cannot be written to")
	}
	return func(*twins.Update) error {
		f, err := a.open(name)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(now.content, 0)
		return errors.Join(err, f.Truncate(int64(len(now.content))), unix.Fchmod(int(f.Fd()), uint32(now.header.Mode&0o7777)), f.Close())
	}, nil
}

func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return false
}

func sameAttributes(a, b *tar.Header) bool {
	records := func(h *tar.Header) map[string]string {
		rest := maps.Clone(h.PAXRecords)
		maps.DeleteFunc(rest, func(key, _ string) bool {
			return strings.HasSuffix(key, "time") && !strings.Contains(key, ".") || key == "size" || key == sizeRecord || key == neighboursRecord || strings.HasPrefix(key, "GNU.sparse.")
		})
		return rest
	}
	return a.Typeflag == b.Typeflag && a.Mode == b.Mode && a.Uid == b.Uid && a.Gid == b.Gid && a.Linkname == b.Linkname &&
		a.Devmajor == b.Devmajor && a.Devminor == b.Devminor && maps.Equal(records(a), records(b))
}
