package checkpoint

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/twins"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// mostWrites limits the changes of small files, which no estimate counts.
const mostWrites = 5000

// fileWrites make the files in memory of twins equal to those of a later dump.
type fileWrites struct {
	base  int // the host's id of the container's root
	grown int // pages that small files get
	small []func() error
	large []func(*twins.Update) error
}

func (w fileWrites) apply(u *twins.Update) error {
	for _, write := range w.large {
		if err := write(u); err != nil {
			return err
		}
	}
	if len(w.small) == 0 {
		return nil
	}
	return thread.AsOwner(w.base, func() error {
		for _, write := range w.small {
			if err := write(); err != nil {
				return err
			}
		}
		return nil
	})
}

// at calls use with the open directory of a file of the twins, and its name there. If a mount is in the way, it tries the next top.
func (a *archive) at(name string, use func(dir int, base string) error) error {
	err := fstree.ErrMount
	for _, top := range a.tops {
		if err = below(top, name, use); !errors.Is(err, fstree.ErrMount) {
			break
		}
	}
	if errors.Is(err, fstree.ErrMount) {
		err = errors.New("a mount covers it for all twins")
	}
	if err != nil {
		return fmt.Errorf("%q in a tmpfs: %w", name, err)
	}
	return nil
}

func below(open func() (int, error), name string, use func(dir int, base string) error) error {
	top, err := open()
	if err != nil {
		return err
	}
	defer unix.Close(top)
	dir, err := fstree.OpenBeneath(top, path.Dir(name), unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	var fs unix.Statfs_t
	if err := unix.Fstatfs(dir, &fs); err != nil || fs.Type != unix.TMPFS_MAGIC {
		return cmp.Or(err, fstree.ErrMount)
	}
	return use(dir, path.Base(name))
}

// with calls use with a path that leads to a file of the twins, if that is of a type.
func (a *archive) with(name string, kind uint32, use func(path string) error) error {
	return a.at(name, func(dir int, base string) error {
		fd, err := fstree.OpenBeneath(dir, base, unix.O_PATH|unix.O_NOFOLLOW)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != kind {
			return errors.Join(err, errors.New("it is of another type"))
		}
		return use(carry.OwnPath(fd))
	})
}

// open opens a regular file.
func (a *archive) open(name string) (f *os.File, err error) {
	err = a.with(name, unix.S_IFREG, func(path string) (err error) { f, err = os.OpenFile(path, os.O_RDWR, 0); return err })
	return f, err
}

// madeKinds are the types of file that an update makes and removes.
var madeKinds = map[byte]uint32{tar.TypeReg: unix.S_IFREG, tar.TypeDir: unix.S_IFDIR, tar.TypeSymlink: unix.S_IFLNK, tar.TypeFifo: unix.S_IFIFO}

func (all memoryFiles) compare(last memoryFiles, base uint32) (w fileWrites, err error) {
	w.base = int(base)
	if !slices.Equal(slices.Sorted(maps.Keys(all.archives)), slices.Sorted(maps.Keys(last.archives))) {
		return w, errors.New("a tmpfs has come or gone")
	}
	for image, now := range last.archives {
		if was := all.archives[image]; !bytes.Equal(was.raw, now.raw) || was.refers() || now.refers() {
			if err := w.plan(was, now); err != nil {
				return w, err
			}
		}
	}
	if len(w.small) > mostWrites || w.grown > sharedmem.FewPages { // the pages would count as the agent's
		return w, fmt.Errorf("small files in memory need %d changes and %d new pages", len(w.small), w.grown)
	}
	return w, nil
}

func (w *fileWrites) plan(was, now *archive) error {
	planned, linked := len(w.small), was.linked()
	stays := func(name string) bool {
		a, b := was.entries[name].header, now.entries[name].header
		return a != nil && b != nil && a.Typeflag == b.Typeflag && a.Linkname == b.Linkname
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(was.entries))) {
		if kind := was.entries[name].header.Typeflag; !stays(name) {
			if madeKinds[kind] == 0 || linked[name] {
				return fmt.Errorf("%q in a tmpfs was removed, and is a device or has links", name)
			}
			w.small = append(w.small, func() error {
				return was.at(name, func(dir int, base string) error {
					return unix.Unlinkat(dir, base, map[byte]int{tar.TypeDir: unix.AT_REMOVEDIR}[kind])
				})
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(now.entries)) {
		before, f := was.entries[name], now.entries[name]
		if !stays(name) {
			if madeKinds[f.header.Typeflag] == 0 {
				return fmt.Errorf("%q in a tmpfs is new, and is a device or a link", name)
			}
			before = archived{header: &tar.Header{Mode: -1, Uid: -1}}
			w.small = append(w.small, func() error { return was.at(name, f.make) })
		}
		if err := w.planFile(was, name, before, f); err != nil {
			return fmt.Errorf("%q in a tmpfs %w", name, err)
		}
	}
	if len(w.small) > planned && len(was.tops) == 0 {
		return errors.New("a tmpfs has changed that no twin can write to")
	}
	return nil
}

// linked returns the names that hard links lead to.
func (a *archive) linked() map[string]bool {
	names := map[string]bool{}
	for _, f := range a.entries {
		if f.header.Typeflag == tar.TypeLink {
			names[path.Clean(f.header.Linkname)] = true
		}
	}
	return names
}

// make makes it empty.
func (f archived) make(dir int, base string) error {
	switch f.header.Typeflag {
	case tar.TypeDir:
		return unix.Mkdirat(dir, base, 0)
	case tar.TypeSymlink:
		return unix.Symlinkat(f.header.Linkname, dir, base)
	}
	return unix.Mknodat(dir, base, madeKinds[f.header.Typeflag], 0)
}

func (w *fileWrites) planFile(in *archive, name string, was, now archived) error {
	h, kind := now.header, madeKinds[now.header.Typeflag]
	same := bytes.Equal(was.content, now.content) && was.size == now.size && was.header.PAXRecords[sizeRecord] == h.PAXRecords[sizeRecord]
	switch {
	case !sameRecords(was.header, h) || was.segment != now.segment || (was.pages == nil) != (now.pages == nil):
		return errors.New("is large and new, or has changed in an unknown way")
	case now.pages != nil && now.pages.Len() > 0:
		w.large = append(w.large, func(u *twins.Update) error { return u.CompleteFile(now.segment, now.pages, was.size, now.size) })
	case same:
	case kind != unix.S_IFREG || now.pages != nil || isSparse(h) || isSparse(was.header):
		return errors.New("has changed, and has holes")
	default:
		pages := func(content []byte) int { return (len(content) + memory.PageSize - 1) / memory.PageSize }
		w.grown += max(0, pages(now.content)-pages(was.content))
		w.small = append(w.small, func() error {
			f, err := in.open(name)
			if err != nil {
				return err
			}
			_, err = f.WriteAt(now.content, 0)
			return errors.Join(err, f.Truncate(int64(len(now.content))), f.Close())
		})
	}
	if was.header.Mode == h.Mode && was.header.Uid == h.Uid && was.header.Gid == h.Gid && (same || h.Mode&(unix.S_ISUID|unix.S_ISGID) == 0) {
		return nil
	}
	uid, gid := h.Uid, h.Gid
	if !in.hostIDs {
		uid, gid = w.base+uid, w.base+gid
	}
	if kind == 0 || min(uid, gid) < w.base || w.base != 0 && max(uid, gid) >= w.base+cluster.IDRange {
		return errors.New("has another owner or mode")
	}
	w.small = append(w.small, func() error {
		return in.with(name, kind, func(path string) error {
			if err := unix.Chown(path, uid, gid); err != nil || kind == unix.S_IFLNK { // such a path ends at the link itself
				return err
			}
			return unix.Chmod(path, uint32(h.Mode&0o7777))
		})
	})
	return nil
}

func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return false
}

// sameRecords compares what planFile does not.
func sameRecords(a, b *tar.Header) bool {
	records := func(h *tar.Header) map[string]string {
		rest := maps.Clone(h.PAXRecords)
		maps.DeleteFunc(rest, func(key, _ string) bool {
			known := []string{"atime", "ctime", "mtime", "path", "linkpath", "uid", "gid", "size", sizeRecord, neighboursRecord}
			return slices.Contains(known, key) || strings.HasPrefix(key, "GNU.sparse.")
		})
		return rest
	}
	return a.Devmajor == b.Devmajor && a.Devminor == b.Devminor && maps.Equal(records(a), records(b))
}
