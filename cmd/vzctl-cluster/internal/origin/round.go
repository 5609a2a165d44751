package origin

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// maxFiles bounds the files of one tree, each of which takes memory here.
const maxFiles = 4 << 20

// tree is the root or a volume.
type tree struct {
	mount
	number int
	have   map[string]file // what the copy has, by name
	index  fstree.Index
}

// file is a record of a listing.
type file struct {
	name    string // in the tree; empty for its top
	kind    byte   // as find's %y
	size    uint64 // of a regular file
	stored  uint64 // what it takes on its disk
	inode   string // if it has several names
	version string // differs after any change; empty: it may change without that showing
}

// parseFile reads a record of a listing that began at the time since, in seconds.
func parseFile(record string, since int64) (f file, err error) {
	fields := strings.SplitN(record, " ", 7)
	if len(fields) != 7 || len(fields[0]) != 1 {
		return f, errUnexpected
	}
	f = file{name: fields[6], kind: record[0], version: record[:len(record)-len(fields[6])]}
	seconds, _, _ := strings.Cut(fields[4], ".")
	changed, timeErr := strconv.ParseInt(seconds, 10, 64)
	length, blocks, _ := strings.Cut(fields[3], ":")
	size, sizeErr := strconv.ParseUint(length, 10, 63)
	sectors, blocksErr := strconv.ParseUint(blocks, 10, 48)
	if f.stored = 512 * sectors; timeErr != nil || sizeErr != nil || blocksErr != nil || path.Clean("/"+f.name) != "/"+f.name {
		return f, errUnexpected
	}
	if f.kind == 'f' {
		f.size = size
	}
	if f.kind != 'd' && fields[2] != "1" {
		f.inode = fields[1]
	}
	if changed >= since-1 { // times may be as coarse as a second
		f.version = ""
	}
	return f, nil
}

func (t *tree) checkCount(files int) error {
	if files > maxFiles {
		return fmt.Errorf("%s has more than %d files; move some to another volume", t.point, maxFiles)
	}
	return nil
}

// list returns the files of a tree, with each directory before its content.
func (o *Original) list(t *tree, mounts []mount) (files []file, _ error) {
	o.session.write(words(append([]string{"background", "list", strconv.Itoa(t.number), flag(o.stage != running)}, o.excluded(t, mounts)...)...))
	var since int64
	err := o.session.each(func(record string) (err error) {
		if since == 0 {
			since, err = strconv.ParseInt(strings.TrimSpace(record), 10, 64)
			return err
		}
		f, err := parseFile(record, since)
		if f.kind != 's' { // tar has no sockets, and a server makes its own anew
			files = append(files, f)
		}
		return cmp.Or(err, t.checkCount(len(files)))
	})
	if err == nil && (len(files) == 0 || files[0].name != "") {
		err = o.session.abort(errUnexpected)
	}
	return files, err
}

// Copy gives add what has changed since its last call, with paths as the container sees them, and returns the bytes of that. The call after
// [Original.Halt] makes the copy complete.
func (o *Original) Copy(ctx context.Context, add func(*fstree.Entry) error) (bytes uint64, err error) {
	defer o.session.interruptBy(ctx)()
	var mounts []mount
	if o.stage == running {
		if mounts, err = o.mounts(); err != nil {
			return 0, err
		}
	}
	for _, t := range o.trees {
		files, err := o.list(t, mounts)
		if err == nil {
			err = t.remove(files, add)
		}
		if err == nil {
			err = o.fetch(t, t.changed(files), func(e *fstree.Entry) error {
				bytes += uint64(e.DataSize())
				return add(e)
			})
		}
		if err != nil {
			return 0, err
		}
	}
	return bytes, nil
}

// inContainer returns the path of a name in the tree, without the first slash.
func (t *tree) inContainer(name string) string { return path.Join(t.point, name)[1:] }

// remove takes out of the copy what is gone, or has another type now.
func (t *tree) remove(files []file, add func(*fstree.Entry) error) error {
	gone := maps.Clone(t.have)
	for _, f := range files {
		if gone[f.name].kind == f.kind {
			delete(gone, f.name)
		}
	}
	paths := fstree.Parser{Index: &t.index}
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		delete(t.have, name)
		if _, withParent := gone[parentOf(name)]; withParent {
			continue
		}
		p, err := paths.Parse(nil, t.inContainer(name), false)
		if err == nil {
			err = add(&fstree.Entry{Path: p, Removed: true})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func parentOf(name string) string { return name[:max(0, strings.LastIndexByte(name, '/'))] }

// changed returns the files to fetch. All names of a file come together, so that they remain links.
func (t *tree) changed(files []file) []file {
	differs := func(f file) bool { return f.version == "" || t.have[f.name].version != f.version }
	inodes := map[string]bool{}
	for _, f := range files {
		if f.inode != "" && differs(f) {
			inodes[f.inode] = true
		}
	}
	return slices.DeleteFunc(files, func(f file) bool { return !differs(f) && !inodes[f.inode] })
}

func (o *Original) fetch(t *tree, files []file, add func(*fstree.Entry) error) error {
	if len(files) == 0 {
		return nil
	}
	s, in := o.session, &incoming{Reader: tarfile.NewReader(o.session.out), tree: t, wanted: map[string]file{}, came: map[string]bool{}, warn: o.Warn}
	var names strings.Builder
	for i, f := range files {
		in.wanted[f.name] = f
		if old, ok := t.have[f.name]; ok { // until it comes, it is out of date
			old.version = ""
			t.have[f.name] = old
		}
		if names.WriteString("./" + f.name + "\x00"); names.Len() > 1<<18 || i == len(files)-1 {
			s.write(words("names", strconv.Itoa(names.Len())) + names.String())
			names.Reset()
		}
	}
	s.write(words("background", "pack", strconv.Itoa(t.number), flag(o.stage != running)))
	for d := tarfile.NewDecoder(in, &t.index); ; {
		e, err := d.Next()
		if err == nil {
			err = add(e)
		}
		if err == io.EOF && in.Ended() {
			break
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return s.close()
		}
		if err != nil {
			return s.abort(err)
		}
	}
	if err := s.each(func(string) error { return errUnexpected }); err != nil {
		return err
	}
	if len(in.wanted) > 0 && o.stage != running {
		return fmt.Errorf("%s has changed after the container was stopped; end what writes to it", fstree.Quote("/"+t.inContainer(slices.Min(slices.Collect(maps.Keys(in.wanted))))))
	}
	return nil
}

// incoming is an archive without the entries that do not fit the listing, because they have changed since. The next round gets those.
type incoming struct {
	*tarfile.Reader
	tree   *tree
	wanted map[string]file // and not yet come
	came   map[string]bool // false: it is left out
	warn   func(format string, args ...any)
}

var kinds = map[byte]byte{tar.TypeReg: 'f', tar.TypeDir: 'd', tar.TypeSymlink: 'l', tar.TypeFifo: 'p', tar.TypeChar: 'c', tar.TypeBlock: 'b'}

func (in *incoming) Next() (*tar.Header, error) {
	for {
		h, err := in.Reader.Next()
		if err != nil || in.admit(h) {
			return h, err
		}
	}
}

func (in *incoming) admit(h *tar.Header) bool {
	t, name, kind, allowed := in.tree, path.Clean("/" + h.Name)[1:], kinds[h.Typeflag], true
	switch first := path.Clean("/" + h.Linkname)[1:]; h.Typeflag {
	case tar.TypeLink:
		var came bool
		if allowed, came = in.came[first]; came {
			kind, h.Linkname = t.have[first].kind, "./"+t.inContainer(first)
		}
	case tar.TypeChar, tar.TypeBlock:
		allowed = fstree.CheckDevice(deviceTypes[h.Typeflag], uint32(h.Devmajor), uint32(h.Devminor)) == nil
	}
	f, wanted := in.wanted[name]
	if !wanted || f.kind != kind || name != "" && t.have[parentOf(name)].kind != 'd' {
		return false
	}
	if _, known := t.have[name]; !allowed && !known {
		in.warn("the device node %s is left out: a container may not have it", fstree.Quote("/"+t.inContainer(name)))
	}
	delete(in.wanted, name)
	in.came[name], t.have[name], h.Name = allowed, f, "./"+t.inContainer(name)
	return allowed
}

var deviceTypes = map[byte]uint32{tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK}
