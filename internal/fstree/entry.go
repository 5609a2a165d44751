package fstree

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Entry is one name in a tree, with all that a copy keeps.
type Entry struct {
	Path *Path
	// Link is an earlier name of the same file. That has the content and the attributes.
	Link *Path
	// Removed says that an earlier entry of this name is gone, with all below it. No other field counts.
	Removed bool

	Mode         uint32 // as in st_mode, with the type
	UID, GID     uint32
	Mtime        time.Time
	Xattrs       []Xattr
	Target       string // of a symbolic link
	Major, Minor uint32 // of a device node

	// Of a regular file. Data yields the content of the extents, one after the other; the rest of the file is holes.
	Size    int64
	Extents []Extent
	Data    io.Reader
}

// Type returns the type of the file, as in st_mode.
func (e *Entry) Type() uint32 { return e.Mode & unix.S_IFMT }

// IsDir tells whether the entry is a directory.
func (e *Entry) IsDir() bool { return e.Link == nil && e.Type() == unix.S_IFDIR }

// IsRegular tells whether the entry brings a regular file.
func (e *Entry) IsRegular() bool { return e.Link == nil && e.Type() == unix.S_IFREG }

// IsDevice tells whether the entry brings a device node.
func (e *Entry) IsDevice() bool {
	return e.Link == nil && (e.Type() == unix.S_IFCHR || e.Type() == unix.S_IFBLK)
}

// CheckDevice refuses a device node unless it is one that gives access to nothing.
func CheckDevice(mode, major, minor uint32) error {
	type device struct{ major, minor uint32 }
	switch (device{major, minor}) {
	case device{0, 0}, // an overlay's whiteout
		device{1, 3}, device{1, 5}, device{1, 7}, device{1, 8}, device{1, 9}, // null zero full random urandom
		device{5, 0}, device{5, 1}, device{5, 2}: // tty console ptmx
		if mode&unix.S_IFMT == unix.S_IFCHR {
			return nil
		}
	}
	return fmt.Errorf("device node %d:%d is not allowed in a container's root; remove it", major, minor)
}

// HostDevice tells whether a path is that of a usual device node in /dev, which the host provides while the container runs.
func HostDevice(p *Path) bool {
	usual := []string{"null", "zero", "full", "random", "urandom", "tty", "console", "ptmx", "tty0", "fuse", "net/tun"}
	return p.Depth() <= 3 && slices.ContainsFunc(usual, func(name string) bool { return p.Text() == "dev/"+name })
}

// Extent is a part of a file that holds data.
type Extent struct{ Offset, Length int64 }

// MaxExtents bounds the extents of one file. Holes after so many are read as zeros.
const MaxExtents = 4 << 20

// Whole returns the extents of a file without holes.
func Whole(size int64) []Extent {
	if size == 0 {
		return nil
	}
	return []Extent{{0, size}}
}

// DataSize is the size of the file without its holes.
func (e *Entry) DataSize() (n int64) {
	for _, x := range e.Extents {
		n += x.Length
	}
	return n
}

// Content reads the file with zeros for its holes, in the place of Data.
func (e *Entry) Content() io.Reader { return &filled{rest: e.Extents, data: e.Data, size: e.Size} }

type filled struct {
	rest     []Extent
	data     io.Reader
	at, size int64
}

func (f *filled) Read(p []byte) (n int, err error) {
	for len(f.rest) > 0 && f.at >= f.rest[0].Offset+f.rest[0].Length {
		f.rest = f.rest[1:]
	}
	next := Extent{Offset: f.size}
	if len(f.rest) > 0 {
		next = f.rest[0]
	}
	switch {
	case f.at >= f.size:
		return 0, io.EOF
	case f.at < next.Offset:
		n = int(min(int64(len(p)), next.Offset-f.at))
		clear(p[:n])
	default:
		n, err = f.data.Read(p[:min(int64(len(p)), next.Offset+next.Length-f.at)])
	}
	if f.at += int64(n); err == io.EOF {
		if err = nil; n == 0 {
			err = io.ErrUnexpectedEOF
		}
	}
	return n, err
}

// File is an opened entry of any type.
type File struct {
	FD       int
	PathOnly bool // it was opened with O_PATH
}

// Close closes the descriptor.
func (f File) Close() { unix.Close(f.FD) }

// NextData returns where the first data at or after an offset is; size if there is none before that.
func (f File) NextData(offset, size int64) int64 {
	if f.plainlyData(offset) {
		return min(offset, size)
	}
	size = f.firstUnwritten(offset, size)
	at, err := unix.Seek(f.FD, offset, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return size
	case err != nil: // the file system cannot tell
		return offset
	}
	return min(at, size)
}

// Extents lists the data in the first size bytes of a regular file.
func (f File) Extents(size int64) (list []Extent) {
	for start := f.NextData(0, size); start < size; {
		end, err := unix.Seek(f.FD, start, unix.SEEK_HOLE)
		if err != nil || end <= start || end > size || len(list) == MaxExtents-1 {
			end = size
		}
		list = append(list, Extent{start, end - start})
		start = f.NextData(end, size)
	}
	return list
}

// Data reads those extents of the file, as [Entry.Data].
func (f File) Data(extents []Extent) io.Reader { return &fileData{File: f, rest: extents} }

type fileData struct {
	File
	rest []Extent
	done int64 // of the first one
}

func (d *fileData) Read(p []byte) (int, error) {
	if len(d.rest) == 0 {
		return 0, io.EOF
	}
	x := d.rest[0]
	n, err := unix.Pread(d.FD, p[:min(int64(len(p)), x.Length-d.done)], x.Offset+d.done)
	switch {
	case err == unix.EINTR:
		return 0, nil
	case err != nil:
		return 0, err
	case n == 0 && len(p) > 0:
		return 0, errors.New("the file shrank while it was read")
	}
	if d.done += int64(n); d.done == x.Length {
		d.rest, d.done = d.rest[1:], 0
	}
	return n, nil
}
