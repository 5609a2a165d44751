package tarfile

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// Source yields the headers and contents of an archive, as a [tar.Reader] does.
type Source interface {
	Next() (*tar.Header, error)
	io.Reader
}

// SparseSource is a [Source] that can pass over holes.
type SparseSource interface {
	// Sparse returns the extents of the present entry, and their data to be read in the place of the source.
	Sparse() ([]fstree.Extent, io.Reader)
}

// EntryError says which entry of an archive was refused.
type EntryError struct {
	Name string
	Err  error
}

func (e *EntryError) Error() string { return fmt.Sprintf("entry %s: %v", fstree.Quote(e.Name), e.Err) }
func (e *EntryError) Unwrap() error { return e.Err }

// Decoder turns the headers of an archive into entries. It refuses names with "..".
type Decoder struct {
	// Absolute has absolute names read as relative ones, and not refused.
	Absolute bool
	// Removals has those read as such, and not as empty files.
	Removals bool
	// Accounts resolves the names in ACLs. It is told the owners of the entries as they are read.
	Accounts *Accounts
	// Unreadable, if not nil, is told of an ACL that cannot be read. The entry comes without it, and for its owner alone. If nil, that is an error.
	Unreadable func(*fstree.Error)
	// Foreign is set once an entry had an absolute name, or attributes in another form than a [Writer] gives them.
	Foreign bool

	from         Source
	paths, links fstree.Parser
	shortcuts    map[string]*fstree.Path
}

// NewDecoder reads from a source. Decoders with the same index return the same [fstree.Path] for a directory.
func NewDecoder(from Source, index *fstree.Index) *Decoder {
	return &Decoder{from: from, Accounts: &Accounts{}, paths: fstree.Parser{Index: index}, links: fstree.Parser{Index: index}, shortcuts: map[string]*fstree.Path{}}
}

// Next returns the next entry, or io.EOF. An error is the source's, or an [EntryError].
func (d *Decoder) Next() (*fstree.Entry, error) {
	for {
		h, err := d.from.Next()
		if err != nil {
			return nil, err
		}
		var e *fstree.Entry
		switch {
		case h.Typeflag == tar.TypeXGlobalHeader:
		case IsShortcut(h):
			d.shortcuts[path.Clean(h.Name)], err = d.path(&d.paths, h.Linkname, true)
		default:
			e, err = d.entry(h)
		}
		if err != nil {
			return nil, &EntryError{h.Name, err}
		}
		if e != nil {
			return e, nil
		}
	}
}

// IsShortcut tells whether a header is that of a shortcut, and not of an entry.
func IsShortcut(h *tar.Header) bool {
	return h.Typeflag == tar.TypeSymlink && h.PAXRecords[paxComment] == shortcutComment
}

var types = map[byte]uint32{
	tar.TypeReg: unix.S_IFREG, tar.TypeGNUSparse: unix.S_IFREG, tar.TypeDir: unix.S_IFDIR, tar.TypeSymlink: unix.S_IFLNK,
	tar.TypeLink: 0, tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK,
}

func (d *Decoder) entry(h *tar.Header) (e *fstree.Entry, err error) {
	e = &fstree.Entry{}
	if e.Path, err = d.path(&d.paths, h.Name, h.Typeflag == tar.TypeDir); err != nil {
		return nil, err
	}
	if e.Removed = d.Removals && h.PAXRecords[paxComment] == removalComment; e.Removed {
		return e, nil
	}
	if h.Typeflag == tar.TypeLink {
		if e.Link, err = d.path(&d.links, h.Linkname, false); err == nil && e.Link == nil {
			err = errors.New("that is the root")
		}
		if err != nil {
			return nil, fmt.Errorf("hard link to %.300q: %w", h.Linkname, err)
		}
	}
	kind, known := types[h.Typeflag]
	if !known {
		return nil, fmt.Errorf("unknown type %q", h.Typeflag)
	}
	if kind == unix.S_IFREG && h.PAXRecords[paxComment] == socketComment {
		kind = unix.S_IFSOCK
	}
	for _, n := range []int64{int64(h.Uid), int64(h.Gid), h.Devmajor, h.Devminor} {
		if n < 0 || n >= math.MaxUint32 {
			return nil, fmt.Errorf("owner or device number %d is outside of the possible ones", n)
		}
	}
	e.Mode, e.UID, e.GID, e.Mtime = kind|uint32(h.Mode)&0o7777, uint32(h.Uid), uint32(h.Gid), h.ModTime
	switch kind {
	case 0:
		return e, nil
	case unix.S_IFREG:
		e.Size, e.Extents, e.Data = h.Size, fstree.Whole(h.Size), d.from
		if s, ok := d.from.(SparseSource); ok {
			e.Extents, e.Data = s.Sparse()
		}
	case unix.S_IFLNK:
		e.Target = h.Linkname
	case unix.S_IFCHR, unix.S_IFBLK:
		e.Major, e.Minor = uint32(h.Devmajor), uint32(h.Devminor)
	}
	d.Accounts.learn(h)
	return e, d.attributes(e, h.PAXRecords)
}

func (d *Decoder) path(parser *fstree.Parser, name string, isDir bool) (*fstree.Path, error) {
	switch {
	case name == "":
		return nil, errors.New("empty name")
	case name[0] == '/' && !d.Absolute:
		return nil, errors.New("absolute name")
	case strings.Contains("/"+name+"/", "/../"):
		return nil, errors.New("name with .. in it")
	case name[0] == '/':
		name, d.Foreign = "."+name, true
	}
	if name = strings.TrimSuffix(strings.TrimPrefix(name, "./"), "/"); strings.Contains("/"+name+"/", "//") || strings.Contains("/"+name+"/", "/./") {
		name = strings.TrimPrefix(path.Clean("/"+name), "/")
	}
	if name == "" {
		return nil, nil
	}
	if first, rest, ok := strings.Cut(name, "/"); ok {
		if base, ok := d.shortcuts[first]; ok {
			return parser.Parse(base, rest, isDir)
		}
	}
	return parser.Parse(nil, name, isDir)
}
