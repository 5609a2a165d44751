package checkpoint

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// tmpfsFile is an entry of a [tmpfsImage].
type tmpfsFile struct {
	copiedFile
	device uint32 // of its tmpfs, at the source
	below  string // its path in that; empty: the source's agent is of an older release
	ahead  prefilled
	filled bool
}

// claimTmpfs reads the image, if there is one.
func (m *sharedMemory) claimTmpfs(image string) error {
	in, err := os.Open(image)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer in.Close()
	for tr := tar.NewReader(in); len(m.tmpfs) <= criu.MaxHiddenFiles; {
		h, err := tr.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		f := &tmpfsFile{copiedFile: copiedFile{name: h.Name}}
		if f.size, f.runs, err = readReference(h, tr); err != nil {
			return err
		}
		if len(f.runs) == 0 { // CRIU has made the hole
			continue
		}
		if mount, ok := h.PAXRecords[mountRecord]; ok {
			f.device, f.below = memory.FileDevice(f.runs[0].Space.ID), strings.TrimPrefix(h.Name, mount+"/")
			f.ahead = takePrefilled(m.segments, f.runs, func(made memory.Segment) bool { return made.Kind == memory.TmpfsFile && m.prepared.Has(f.device) })
		}
		m.tmpfs = append(m.tmpfs, f)
	}
	return errors.New("too many files")
}

// unpacked gives the files of one tmpfs their content, when CRIU has made their holes.
func (m *sharedMemory) unpacked(device uint32, top int) error {
	return m.fillTmpfs(carry.OwnPath(top), func(f *tmpfsFile) string {
		if f.device != device {
			return ""
		}
		return f.below
	})
}

// finishTmpfs does so for those that are left.
func (m *sharedMemory) finishTmpfs(init int) error {
	return m.fillTmpfs(fmt.Sprintf("/proc/%d/root", init), func(f *tmpfsFile) string {
		f.ahead.drop() // by now a process may have the hole open
		return f.name
	})
}

// fillTmpfs fills the files for which name returns a path below dir.
func (m *sharedMemory) fillTmpfs(dir string, name func(*tmpfsFile) string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	var all []copiedFile
	for _, f := range m.tmpfs {
		if at := name(f); at != "" && !f.filled {
			err := f.open(root, at)
			if all, f.filled = append(all, f.copiedFile), true; err != nil {
				closeCopied(all)
				return err
			}
		}
	}
	return fillFiles(all, m.store, m.fill)
}

// open opens the file for its content. Another host has named it: so it must be a file in a tmpfs, and not one in /proc that would do something.
func (f *tmpfsFile) open(root *os.Root, name string) error {
	at, err := root.OpenFile(name, unix.O_PATH|unix.O_NOFOLLOW, 0) // which does nothing yet, whatever it is
	if err != nil {
		return err
	}
	defer at.Close()
	var st unix.Statfs_t
	fi, err := at.Stat()
	if err == nil {
		err = unix.Fstatfs(int(at.Fd()), &st)
	}
	if err == nil && (!fi.Mode().IsRegular() || st.Type != unix.TMPFS_MAGIC) {
		err = fmt.Errorf("%q is no file in a tmpfs", name)
	}
	if err != nil {
		return err
	}
	f.mtime = fi.ModTime()
	if f.f, err = os.OpenFile(carry.OwnPath(int(at.Fd())), os.O_RDWR, 0); err != nil {
		return err
	}
	dir, err := root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return f.ahead.replace(&f.copiedFile, int(dir.Fd()), path.Base(name))
}
