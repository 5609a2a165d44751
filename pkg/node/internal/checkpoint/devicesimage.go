package checkpoint

import (
	"archive/tar"
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/devdir"
	"github.com/vzcluster/vzcluster/pkg/node/network"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// devicesImage is, among CRIU's images, a tar of what is in the container's /dev and /dev/shm: they are external mounts for CRIU. It omits
// sockets, which CRIU makes again, and device nodes that are as [devdir.Fill] has made them.
const devicesImage = "vz-devices.tar"

// devicesTrees are the parts of a device directory that travel.
var devicesTrees = []string{"dev", "shm"}

// neighboursRecord is in the header of the first directory: the [network.Neighbour]s of the container's network device, as JSON.
const neighboursRecord = "VZCLUSTER.neighbours"

// extendedDevices is among the [Engine.Carries] of an agent that reads device nodes and the two types below, and has room for more than
// devdir.MinShmSize. They are written only where needed, so that other agents can resume most saved memory.
const extendedDevices = "devices-extended"

const (
	typeSparse  = 'H' // has a sizeRecord. Its content is the number of extents, their offsets and lengths, and then their data
	typeRemoved = 'W' // the container has removed what the host made under this name
)

// tooOldError names what the image would need [extendedDevices] for.
type tooOldError string

func (e tooOldError) Error() string { return "the target's agent is too old to restore " + string(e) }

// devicePacker writes a [devicesImage].
type devicePacker struct {
	neighbours []network.Neighbour // may be nil
	beforehand copiedFiles         // may be nil
	idBase     uint32
	granted    []devdir.Node
	basic      bool // the reader lacks extendedDevices

	tw      *tar.Writer
	missing map[string]bool // of what the host makes
	room    int64           // that the files take at a basic reader
}

// packDevices writes the tar. The container is frozen.
func packDevices(file, dir string, p devicePacker) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("pack devices: %w", err)
	}
	buf := bufio.NewWriterSize(f, 256<<10)
	if err := errors.Join(p.pack(buf, dir, false), buf.Flush(), f.Close()); err != nil {
		return fmt.Errorf("pack devices: %w", err)
	}
	return nil
}

// pack writes the tar to out. changing: the container runs.
func (p *devicePacker) pack(out io.Writer, dir string, changing bool) error {
	p.tw, p.missing = tar.NewWriter(out), map[string]bool{}
	for name := range devdir.HostMade {
		p.missing[name] = true
	}
	for _, tree := range devicesTrees {
		err := walkWithCursor(filepath.Join(dir, tree), fstree.WalkOptions{Changing: changing}, func(c *fstree.Cursor, e *fstree.Entry) error {
			return p.entry(tree, c, e)
		})
		if err != nil {
			return fmt.Errorf("in %s: %w", guestPath(tree), err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.missing)) {
		if p.basic { // there it comes back
			break
		}
		if err := p.tw.WriteHeader(&tar.Header{Name: name, Typeflag: typeRemoved, Format: tar.FormatPAX}); err != nil {
			return err
		}
	}
	return p.tw.Close()
}

// guestPath is where the container sees an entry of the image.
func guestPath(name string) string {
	if strings.HasPrefix(name, "shm") {
		return "/dev/" + name
	}
	return "/" + name
}

func (p *devicePacker) entry(tree string, c *fstree.Cursor, e *fstree.Entry) error {
	nameOf := func(p *fstree.Path) string { return strings.TrimSuffix(tree+"/"+p.Text(), "/") }
	h := &tar.Header{Name: nameOf(e.Path), Mode: int64(e.Mode & 0o7777), Uid: int(e.UID), Gid: int(e.GID), Format: tar.FormatPAX}
	if e.Type() == unix.S_IFSOCK {
		return nil
	}
	delete(p.missing, h.Name)
	made, isMade := devdir.HostMade[h.Name]
	same := isMade && e.Link == nil && e.Type() == made.Type() && e.Major == made.Major && e.Minor == made.Minor
	switch special := e.Type() == unix.S_IFCHR || e.Type() == unix.S_IFIFO; {
	case same && special && (p.basic || e.Mode == made.Mode && e.UID == p.idBase && e.GID == p.idBase):
		return nil
	case p.basic && (e.IsDevice() || isMade && !same && (e.Link != nil || e.Type() != unix.S_IFLNK)):
		return tooOldError(fmt.Sprintf("%q, which is not as the host created it", guestPath(h.Name)))
	}
	switch {
	case e.Link != nil:
		h.Typeflag, h.Linkname = tar.TypeLink, nameOf(e.Link)
	case e.IsDir():
		if h.Typeflag = tar.TypeDir; h.Name == devicesTrees[0] && p.neighbours != nil {
			known, err := json.Marshal(p.neighbours)
			if err != nil {
				return err
			}
			h.PAXRecords = map[string]string{neighboursRecord: string(known)}
		}
	case e.IsDevice():
		if err := devdir.CheckNode(e, p.granted); err != nil {
			return err
		}
		h.Typeflag, h.Devmajor, h.Devminor = tar.TypeChar, int64(e.Major), int64(e.Minor)
	case e.IsRegular():
		return p.file(h, c, e)
	case e.Type() == unix.S_IFLNK:
		h.Typeflag, h.Linkname = tar.TypeSymlink, e.Target
	default:
		h.Typeflag = tar.TypeFifo
	}
	return p.tw.WriteHeader(h)
}

func (p *devicePacker) file(h *tar.Header, c *fstree.Cursor, e *fstree.Entry) error {
	h.Typeflag, h.Size = tar.TypeReg, e.Size
	take := func(bytes int64) error {
		if p.room += min(bytes, devdir.MinShmSize+1); p.basic && p.room > devdir.MinShmSize {
			return tooOldError(fmt.Sprintf("more than %d MiB in /dev/shm, holes included", devdir.MinShmSize>>20))
		}
		return nil
	}
	if e.Size >= largeFile && p.beforehand != nil {
		var st unix.Stat_t
		dir, err := c.To(e.Path.Parent())
		if err == nil {
			err = unix.Fstatat(dir, e.Path.Name(), &st, unix.AT_SYMLINK_NOFOLLOW)
		}
		if err != nil {
			return err
		}
		if segment, pages, ok := p.beforehand(st.Dev, st.Ino); ok {
			return errors.Join(take(e.DataSize()), packReference(p.tw, h, segment, pages))
		}
	}
	if err := take(e.Size); err != nil {
		return err
	}
	var extents []byte
	content := e.Content()
	if !p.basic && e.DataSize() < e.Size {
		extents, content = encodeExtents(e.Extents), e.Data
		h.Typeflag, h.Size, h.PAXRecords = typeSparse, int64(len(extents))+e.DataSize(), map[string]string{sizeRecord: strconv.FormatInt(e.Size, 10)}
	}
	if err := p.tw.WriteHeader(h); err != nil {
		return err
	}
	if _, err := p.tw.Write(extents); err != nil {
		return err
	}
	_, err := io.Copy(p.tw, content)
	return err
}

func encodeExtents(all []fstree.Extent) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(len(all)))
	for _, x := range all {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(x.Offset)), uint64(x.Length))
	}
	return b
}

var errExtents = errors.New("its list of extents is damaged")

// readExtents reads the beginning of a [typeSparse] entry.
func readExtents(h *tar.Header, in io.Reader) (size int64, all []fstree.Extent, err error) {
	var n int64
	if size, err = strconv.ParseInt(h.PAXRecords[sizeRecord], 10, 64); err != nil || size < 0 {
		return 0, nil, errExtents
	}
	if binary.Read(in, binary.BigEndian, &n) != nil || n < 0 || n > min(fstree.MaxExtents, h.Size/16) {
		return 0, nil, errExtents
	}
	all = make([]fstree.Extent, n)
	if err := binary.Read(in, binary.BigEndian, all); err != nil {
		return 0, nil, err
	}
	end, left := int64(0), h.Size-8-16*n
	for _, x := range all {
		if x.Offset < end || x.Length <= 0 || x.Length > size-x.Offset {
			return 0, nil, errExtents
		}
		end, left = x.Offset+x.Length, left-x.Length
	}
	if left != 0 {
		return 0, nil, errExtents
	}
	return size, all, nil
}

// deviceUnpacker reads a [devicesImage].
type deviceUnpacker struct {
	image   *os.File
	granted []devdir.Node
	ahead   *sharedmem.Segments
	trial   bool // files stay empty
	writer  *fstree.Writer
	cursor  *fstree.Cursor
	paths   fstree.Parser

	written    int64        // by this process, so that it does not count as the container's memory
	later      []copiedFile // are empty so far
	neighbours []network.Neighbour
}

// unpackDevices puts the content of the tar into a device directory that [devdir.Fill] made. Nothing outside of it is touched,
// whatever the tar says. store has what was copied beforehand; nil: nothing was. Without fill it is a trial that leaves the files empty.
func unpackDevices(file, dir string, granted []devdir.Node, store *pagestore.Store, fill filler) ([]network.Neighbour, error) {
	return (&deviceUnpacker{granted: granted}).unpack(file, dir, store, fill)
}

func (u *deviceUnpacker) unpack(file, dir string, store *pagestore.Store, fill filler) (_ []network.Neighbour, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("unpack devices: %w", err)
		}
	}()
	u.trial, u.paths = fill == nil, fstree.Parser{Index: new(fstree.Index)}
	if u.image, err = os.Open(file); err != nil {
		return nil, err
	}
	defer u.image.Close()
	root, err := fstree.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer unix.Close(root)
	if u.writer, err = fstree.NewWriter(context.Background(), dir, fstree.WriteOptions{}); err != nil {
		return nil, err
	}
	defer u.writer.Close()
	u.cursor = fstree.NewCursor(root)
	defer u.cursor.Close()
	tr := tar.NewReader(u.image) // not buffered: the file's offset is that of an entry's content
	for {
		h, err := tr.Next()
		if err == io.EOF {
			return u.neighbours, fillFiles(u.later, store, fill)
		}
		if err == nil {
			if err = u.entry(h, tr); err != nil {
				err = fmt.Errorf("%s: %w", fstree.Quote(guestPath(h.Name)), err)
			}
		}
		if err != nil {
			closeCopied(u.later)
			return nil, err
		}
	}
}

var entryTypes = map[byte]uint32{
	tar.TypeDir: unix.S_IFDIR, tar.TypeSymlink: unix.S_IFLNK, tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR,
	tar.TypeReg: unix.S_IFREG, typeSparse: unix.S_IFREG, tar.TypeLink: 0, typeRemoved: 0,
}

func (u *deviceUnpacker) path(name string, isDir bool) (*fstree.Path, error) {
	if tree, _, below := strings.Cut(name, "/"); !slices.Contains(devicesTrees, tree) || !below && !isDir {
		return nil, errors.New("it is not in /dev")
	}
	p, err := u.paths.Parse(nil, name, isDir)
	if err == nil {
		_, err = u.cursor.To(p.Parent()) // unlike the writer it follows no symbolic link
	}
	return p, err
}

func (u *deviceUnpacker) entry(h *tar.Header, content io.Reader) (err error) {
	kind, known := entryTypes[h.Typeflag]
	if !known {
		return fmt.Errorf("entry of type %q", h.Typeflag)
	}
	e := &fstree.Entry{Mode: kind | uint32(h.Mode&0o7777), UID: uint32(h.Uid), GID: uint32(h.Gid), Mtime: time.Now(), Target: h.Linkname,
		Major: uint32(h.Devmajor), Minor: uint32(h.Devminor)}
	if e.Path, err = u.path(h.Name, kind == unix.S_IFDIR); err != nil {
		return err
	}
	if text, ok := h.PAXRecords[neighboursRecord]; ok {
		_ = json.Unmarshal([]byte(text), &u.neighbours) // else it asks for them
	}
	if err := devdir.CheckNode(e, u.granted); err != nil {
		return err
	}
	switch {
	case h.Name == devdir.Null && !devdir.IsNull(e):
		return devdir.ErrNullReplaced
	case h.Typeflag == typeRemoved:
		dir, err := u.cursor.To(e.Path.Parent())
		if _, made := devdir.HostMade[h.Name]; err != nil || !made {
			return errors.Join(err, errors.New("the host has not created it"))
		}
		return unix.Unlinkat(dir, e.Path.Name(), 0)
	case h.Typeflag == tar.TypeLink:
		if e.Link, err = u.path(h.Linkname, false); err != nil {
			return err
		}
	case h.Typeflag == tar.TypeFifo && h.Name == devdir.Console: // the keeper holds it already
		fd, err := u.cursor.Open(e.Path, unix.O_PATH)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return fstree.File{FD: fd, PathOnly: true}.SetOwnerAndMode(e.UID, e.GID, e.Mode)
	case kind == unix.S_IFREG:
		return u.file(h, e, content)
	}
	return u.writer.Add(e)
}

func (u *deviceUnpacker) file(h *tar.Header, e *fstree.Entry, content io.Reader) (err error) {
	c := copiedFile{name: h.Name, size: h.Size, packed: fstree.Whole(h.Size)}
	_, reference := h.PAXRecords[sizeRecord]
	if h.Typeflag == typeSparse {
		reference = false
		c.size, c.packed, err = readExtents(h, content)
	} else if reference {
		c.packed = nil
		c.size, c.runs, err = readReference(h, content)
	}
	switch {
	case err != nil:
		return err
	case u.trial:
		return u.writer.Add(e)
	// The first bytes may not have counted at the source either, so they need not fit into the container's limit.
	case !reference && (h.Size < largeFile || u.written+h.Size <= devdir.MinShmSize):
		u.written += h.Size
		e.Size, e.Extents, e.Data = c.size, c.packed, content
		return u.writer.Add(e)
	}
	at, err := u.image.Seek(0, io.SeekCurrent)
	if err == nil {
		err = u.writer.Add(e)
	}
	if err != nil {
		return err
	}
	fd, err := u.cursor.Open(e.Path, unix.O_RDWR) // a filler maps it
	if err != nil {
		return err
	}
	if c.f = os.NewFile(uintptr(fd), h.Name); !reference {
		c.content = io.NewSectionReader(u.image, at, h.Size)
	}
	dir, err := u.cursor.To(e.Path.Parent())
	if err == nil {
		ahead := takePrefilled(u.ahead, c.runs, func(made memory.Segment) bool { return made.Kind == memory.DeviceFile })
		err = ahead.replace(&c, dir, e.Path.Name())
	}
	u.later = append(u.later, c)
	return err
}

// checkBasicDevices refuses, before the freeze, what a target without [extendedDevices] cannot take. precopy: large files go ahead.
func checkBasicDevices(p devicePacker, dir string, precopy bool) error {
	if precopy {
		p.beforehand = func(uint64, uint64) (uint64, *memory.Pages, bool) { return 0, new(memory.Pages), true }
	}
	if old, ok := errors.AsType[tooOldError](p.pack(io.Discard, dir, true)); ok { // other errors come from changes meanwhile
		return cluster.Blockers{{Code: "old-agent", Reason: old.Error(), Remedy: "upgrade it, or " + carry.RestartRemedy}}
	}
	return nil
}
