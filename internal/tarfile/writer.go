package tarfile

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// Writer writes headers and contents.
type Writer struct {
	out io.Writer
	tar *tar.Writer
	buf []byte
}

// NewWriter begins an archive.
func NewWriter(out io.Writer) *Writer {
	return &Writer{out: out, tar: tar.NewWriter(out), buf: make([]byte, 256<<10)}
}

// Flush writes the padding of the last entry.
func (w *Writer) Flush() error { return w.tar.Flush() }

// Close writes the end marker.
func (w *Writer) Close() error { return w.tar.Close() }

// Add writes an entry, with h.Size bytes of content.
func (w *Writer) Add(h *tar.Header, content io.Reader) error {
	if err := w.tar.WriteHeader(h); err != nil || h.Size == 0 {
		return err
	}
	return w.copy(w.tar, content, h.Size)
}

func (w *Writer) copy(to io.Writer, from io.Reader, size int64) error {
	n, err := io.CopyBuffer(struct{ io.Writer }{to}, io.LimitReader(from, size), w.buf)
	if err == nil && n < size {
		err = errors.New("the file shrank while it was read")
	}
	return err
}

// AddExtents writes a regular file without its holes. Extents are in order, and data yields them one after the other.
func (w *Writer) AddExtents(h *tar.Header, extents []fstree.Extent, data io.Reader) error {
	table := fmt.Appendf(nil, "%d\n", len(extents)+1)
	var size int64
	for _, e := range extents {
		table = fmt.Appendf(table, "%d\n%d\n", e.Offset, e.Length)
		size += e.Length
	}
	table = fmt.Appendf(table, "%d\n0\n", h.Size) // GNU tar takes the file's size from the last extent
	table = append(table, make([]byte, padding(int64(len(table))))...)

	packed := *h
	packed.Format, packed.Size = tar.FormatPAX, int64(len(table))+size
	packed.Name = path.Join(path.Dir(h.Name), "GNUSparseFile.0", path.Base(h.Name))
	packed.PAXRecords = map[string]string{standIn + "major": "1", standIn + "minor": "0", standIn + "name": h.Name, standIn + "realsize": strconv.FormatInt(h.Size, 10)}
	maps.Copy(packed.PAXRecords, h.PAXRecords)
	var header bytes.Buffer
	if err := errors.Join(tar.NewWriter(&header).WriteHeader(&packed), w.tar.Flush()); err != nil {
		return err
	}
	for key := range records(header.Bytes()[blockSize : header.Len()-blockSize]) {
		if bytes.HasPrefix(key, []byte(standIn)) {
			copy(key, sparsePrefix)
		}
	}
	if _, err := w.out.Write(append(header.Bytes(), table...)); err != nil {
		return err
	}
	if err := w.copy(w.out, data, size); err != nil {
		return err
	}
	_, err := w.out.Write(make([]byte, padding(size)))
	return err
}

// Encoder turns entries into the headers of an archive.
type Encoder struct {
	// Plain is for an archive that any tar is to extract: it has no shortcuts and no sockets, and zeros for holes.
	Plain bool

	to        *Writer
	prefix    string
	token     string // in the names of shortcuts
	shortcuts fstree.Shortcuts
}

// NewEncoder adds a tree to an archive. The tree goes into the directory top of the archive; "" is the archive's own top.
func NewEncoder(to *Writer, top string) *Encoder {
	if top != "" {
		top += "/"
	}
	return &Encoder{to: to, prefix: top, token: rand.Text(), shortcuts: fstree.Shortcuts{}}
}

// minHoles is how many bytes of holes make a file worth storing as a sparse one.
const minHoles = 1 << 20

// Add writes an entry.
func (c *Encoder) Add(e *fstree.Entry) error {
	if !c.Plain {
		if err := errors.Join(c.shortcuts.Add(e.Path, c.addShortcut), c.shortcuts.Add(e.Link, c.addShortcut)); err != nil {
			return err
		}
	}
	h := &tar.Header{Name: c.name(e.Path), Mode: int64(e.Mode & 0o7777), Uid: int(e.UID), Gid: int(e.GID), ModTime: e.Mtime, Format: tar.FormatPAX}
	if e.Removed {
		h.Typeflag, h.PAXRecords = tar.TypeReg, map[string]string{paxComment: removalComment}
		return c.to.Add(h, nil)
	}
	if e.Link != nil {
		h.Typeflag, h.Linkname = tar.TypeLink, c.name(e.Link)
		return c.to.Add(h, nil)
	}
	h.PAXRecords = make(map[string]string, len(e.Xattrs))
	for _, x := range e.Xattrs {
		h.PAXRecords[paxXattr+escapeKey.Replace(x.Name)] = string(x.Value)
	}
	switch e.Type() {
	case unix.S_IFREG:
		if h.Typeflag, h.Size = tar.TypeReg, e.Size; c.Plain || e.Size-e.DataSize() < minHoles {
			return c.to.Add(h, e.Content())
		}
		return c.to.AddExtents(h, e.Extents, e.Data)
	case unix.S_IFDIR:
		if h.Typeflag = tar.TypeDir; e.Path != nil {
			h.Name += "/"
		} else if h.Name == "" {
			h.Name = "./"
		}
	case unix.S_IFLNK:
		h.Typeflag, h.Linkname = tar.TypeSymlink, e.Target
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
	case unix.S_IFCHR:
		h.Typeflag, h.Devmajor, h.Devminor = tar.TypeChar, int64(e.Major), int64(e.Minor)
	case unix.S_IFBLK:
		h.Typeflag, h.Devmajor, h.Devminor = tar.TypeBlock, int64(e.Major), int64(e.Minor)
	case unix.S_IFSOCK:
		if c.Plain {
			return nil
		}
		h.Typeflag, h.PAXRecords[paxComment] = tar.TypeReg, socketComment
	default:
		return fmt.Errorf("unknown type of file %o", e.Type())
	}
	return c.to.Add(h, nil)
}

func (c *Encoder) name(p *fstree.Path) string {
	if c.Plain {
		return c.prefix + p.Text()
	}
	base, text := p.Split()
	if base == nil {
		return c.prefix + text
	}
	return c.shortcut(base) + "/" + text
}

func (c *Encoder) shortcut(dir *fstree.Path) string {
	return fmt.Sprintf("%s%s-%d", ShortcutPrefix, c.token, c.shortcuts[dir])
}

func (c *Encoder) addShortcut(dir *fstree.Path) error {
	return c.to.Add(&tar.Header{
		Typeflag: tar.TypeSymlink, Name: c.shortcut(dir), Linkname: c.name(dir), Mode: 0o777, Format: tar.FormatPAX,
		PAXRecords: map[string]string{paxComment: shortcutComment},
	}, nil)
}
