package checkpoint

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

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

// memoryFiles is the archives of a dump: /dev, and each tmpfs. The units set the times and extended attributes of the twins' files.
type memoryFiles struct {
	archives map[string]*archive // by image
}

type archive struct {
	raw     []byte
	hostIDs bool // its owners are not the container's
	entries map[string]archived
	// tops open the mounts of this file system in which twins may write to all of it. Other mounts may cover parts of each.
	tops []func() (int, error)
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
		a := &archive{hostIDs: name == devicesImage}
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
		a.tops = append(a.tops, func() (int, error) { return unix.Open(devices, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0) })
	}
	for namespace, table := range tables {
		root, seen := set.Root(namespace)
		for _, m := range table.Exposed() {
			if a := all.archives[fmt.Sprintf("%s%d.tar.gz.img", tmpfsArchive, m.Device)]; a != nil && m.Root == "/" && m.Flags&unix.MS_RDONLY == 0 && seen {
				a.tops = append(a.tops, func() (int, error) { return carry.OpenInRoot(root, m.Point, unix.O_PATH|unix.O_DIRECTORY) })
			}
		}
	}
	for _, a := range all.archives {
		for name, f := range a.entries {
			if f.pages == nil || f.pages.Len() == 0 {
				continue
			}
			if len(a.tops) == 0 {
				return fmt.Errorf("%q is in a tmpfs that cannot be written to", name)
			}
			if err := set.AddFile(f.segment, f.pages, func() (*os.File, error) { return a.open(name) }); err != nil {
				return err
			}
		}
	}
	return nil
}
