package rootfs

import (
	"bufio"
	"encoding/gob"
	"errors"
	"io"
	"time"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// A walk travels between processes as records, each followed by the data of its file. Directories have numbers, so that the receiver needs neither
// an index nor the text of a deep path.

// wirePath is a path: a name in a directory, or without a name the directory itself. Directories count from 1; 0 is the root.
type wirePath struct {
	Dir  int
	Name string
}

type record struct {
	Dirs         []wirePath // that get the next numbers
	Path, Link   wirePath
	Mode         uint32
	UID, GID     uint32
	Sec, Nsec    int64
	Xattrs       []fstree.Xattr
	Target       string
	Major, Minor uint32
	Size         int64
	Extents      []fstree.Extent
}

const streamBuffer = 64 << 10

func writeEntries(w io.Writer, data bool, walk walker) error {
	out := bufio.NewWriterSize(w, streamBuffer)
	records, numbers := gob.NewEncoder(out), map[*fstree.Path]int{nil: 0}
	err := walk(func(e *fstree.Entry) error {
		r := record{Mode: e.Mode, UID: e.UID, GID: e.GID, Sec: e.Mtime.Unix(), Nsec: int64(e.Mtime.Nanosecond()), Xattrs: e.Xattrs, Target: e.Target,
			Major: e.Major, Minor: e.Minor, Size: e.Size, Extents: e.Extents}
		nameOf := func(p *fstree.Path, isDir bool) (n wirePath) {
			if p != nil && !isDir {
				p, n.Name = p.Parent(), p.Name()
			}
			var missing []*fstree.Path
			for q := p; q != nil && numbers[q] == 0; q = q.Parent() {
				missing = append(missing, q)
			}
			for i := len(missing) - 1; i >= 0; i-- {
				r.Dirs = append(r.Dirs, wirePath{numbers[missing[i].Parent()], missing[i].Name()})
				numbers[missing[i]] = len(numbers)
			}
			n.Dir = numbers[p]
			return n
		}
		r.Path, r.Link = nameOf(e.Path, e.IsDir()), nameOf(e.Link, false)
		if len(numbers) > maxDirs+1 { // a directory has changed since its survey
			return errTooManyDirs
		}
		if err := records.Encode(&r); err != nil || !data || e.DataSize() == 0 {
			return err
		}
		_, err := io.CopyN(out, e.Data, e.DataSize())
		return err
	})
	return errors.Join(err, out.Flush())
}

// readEntries ends without an error between two records. Only the sender knows whether that is all.
func readEntries(r io.Reader, data bool, visit visitor) error {
	in := bufio.NewReaderSize(r, streamBuffer)
	records, dirs := gob.NewDecoder(in), []*fstree.Path{nil}
	pathOf := func(n wirePath) *fstree.Path {
		if n.Name == "" {
			return dirs[n.Dir]
		}
		return dirs[n.Dir].Join(n.Name)
	}
	for {
		var r record
		if err := records.Decode(&r); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		for _, d := range r.Dirs {
			dirs = append(dirs, pathOf(d))
		}
		content := &io.LimitedReader{R: in}
		e := &fstree.Entry{Path: pathOf(r.Path), Link: pathOf(r.Link), Mode: r.Mode, UID: r.UID, GID: r.GID, Mtime: time.Unix(r.Sec, r.Nsec),
			Xattrs: r.Xattrs, Target: r.Target, Major: r.Major, Minor: r.Minor, Size: r.Size, Extents: r.Extents, Data: content}
		if data {
			content.N = e.DataSize()
		}
		if err := visit(e); err != nil {
			return err
		}
		if _, err := io.CopyN(io.Discard, content, content.N); err != nil {
			return err
		}
	}
}
