package twins

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"

	ghost_file "github.com/checkpoint-restore/go-criu/v7/crit/images/ghost-file"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/regfile"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"
	images_time "github.com/checkpoint-restore/go-criu/v7/crit/images/time"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// deletedFile is a regular one that is made anew, for all its descriptors and mappings.
type deletedFile struct {
	place  *regfile.RegFileEntry
	head   ghost_file.GhostFileEntry
	chunks []criuimg.Record[*ghost_file.GhostChunkEntry]
	fd     int // the agent's
	// noFollow are its open files with O_NOFOLLOW, by id. That flag needs a name.
	noFollow map[uint32]int
}

func deletedImage(r *remap.RemapFilePathEntry) string {
	return fmt.Sprintf("ghost-file-%x.img", r.GetRemapId())
}

func (u *Update) planDeleted(f *regfile.RegFileEntry, r *remap.RemapFilePathEntry) error {
	if r.GetRemapType() != remap.RemapType_GHOST || f.GetFlags()&unix.O_TMPFILE == unix.O_TMPFILE {
		return errors.New("it has no name")
	}
	defer func() {
		if d := u.deleted[r.GetRemapId()]; d != nil && f.GetFlags()&unix.O_NOFOLLOW != 0 {
			d.noFollow[f.GetId()] = -1
		}
	}()
	if known := u.deleted[r.GetRemapId()]; known != nil {
		if known.place.GetName() != f.GetName() || known.place.GetMntId() != f.GetMntId() {
			return errors.New("it is deleted, and had several names")
		}
		return nil
	}
	for id, was := range u.early.remaps {
		if was.GetRemapType() == remap.RemapType_GHOST && !u.withheld(id) && bytes.Equal(u.early.rest[deletedImage(was)], u.last.rest[deletedImage(r)]) {
			return errors.New("it is deleted, and twins have it already")
		}
	}
	d := &deletedFile{place: f, fd: -1, noFollow: map[uint32]int{}}
	raw, err := os.ReadFile(filepath.Join(u.last.dir, deletedImage(r)))
	if err == nil {
		raw, err = criuimg.DecodeFirst(raw, &d.head)
	}
	if d.chunks = append(d.chunks, criuimg.Record[*ghost_file.GhostChunkEntry]{Data: raw}); err == nil && d.head.GetChunks() {
		d.chunks, err = criuimg.FurtherRecords(raw, &ghost_file.GhostChunkEntry{}, func(c *ghost_file.GhostChunkEntry) uint32 { return uint32(c.GetLen()) })
	}
	if u.deleted[r.GetRemapId()] = d; err == nil && (d.head.GetMode()&unix.S_IFMT != unix.S_IFREG || len(d.head.ProtoReflect().GetUnknown()) > 0) {
		err = errors.New("it is deleted, and no regular file")
	}
	return err
}

// createAndRemove does as CRIU, also if another file has its name by now. It leaves no name behind if the twin fails.
func (o *opener) createAndRemove(d *deletedFile) error {
	name := d.place.GetName()
	root, _ := o.u.rootFor(d.place.GetMntId(), name) // see checkPath
	dir, err := carry.OpenInRoot(root, path.Dir(name), unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	for _, name := range []string{name, name + ".cr_link"} {
		if unix.Fstatat(dir, path.Base(name), new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW) != unix.ENOENT {
			continue
		}
		if d.fd, err = o.openPath(d.place.GetMntId(), name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL); errors.Is(err, unix.EEXIST) {
			return err
		}
		for id := range d.noFollow {
			if err == nil {
				d.noFollow[id], err = o.openPath(d.place.GetMntId(), name, int(o.u.last.files[id].Reg.GetFlags())&openFlags)
			}
		}
		return errors.Join(err, unix.Unlinkat(dir, path.Base(name), 0))
	}
	return unix.EEXIST
}

// open returns a new descriptor of the agent's for one of its open files.
func (d *deletedFile) open(id uint32, flags int) (int, error) {
	if flags&unix.O_NOFOLLOW != 0 {
		if fd, ok := d.noFollow[id]; ok {
			delete(d.noFollow, id)
			return fd, nil
		}
	}
	return unix.Open(carry.OwnPath(d.fd), flags|unix.O_CLOEXEC, 0)
}

func (o *opener) makeDeleted(d *deletedFile) error {
	err := o.createAndRemove(d)
	uid, badUID := o.u.hostID(uint64(d.head.GetUid()))
	gid, badGID := o.u.hostID(uint64(d.head.GetGid()))
	if err := errors.Join(err, badUID, badGID); err != nil {
		return err
	}
	pages, size := &memory.Pages{}, uint64(0)
	for _, c := range d.chunks {
		first := c.Entry.GetOff() / memory.PageSize
		size = max(size, c.Entry.GetOff()+uint64(len(c.Data)))
		pages.Add(first, (c.Entry.GetOff()+uint64(len(c.Data))+memory.PageSize-1)/memory.PageSize-first)
	}
	if o.u.mounts.kinds[d.place.GetMntId()] == "tmpfs" && o.u.mustCharge(pages.Len()) {
		if err := charge(o.Task, d.fd, pages, int64(size)); err != nil {
			return err
		}
	}
	for _, c := range d.chunks {
		for at, rest := int64(c.Entry.GetOff()), c.Data; len(rest) > 0; {
			n, err := unix.Pwrite(d.fd, rest, at)
			if err != nil {
				return err
			}
			at, rest = at+int64(n), rest[n:]
		}
	}
	if d.head.GetChunks() {
		err = unix.Ftruncate(d.fd, int64(d.head.GetSize()))
	}
	exact := func(t *images_time.Timeval) unix.Timespec {
		rest, _ := criuimg.TakeNumber(t, fieldNanoseconds)
		return unix.Timespec{Sec: int64(t.GetTvSec()), Nsec: int64(t.GetTvUsec()*1000 + rest)}
	}
	if err = errors.Join(err, unix.Fchown(d.fd, uid, gid), unix.Fchmod(d.fd, d.head.GetMode()&^unix.S_IFMT)); err != nil || d.head.Atim == nil || d.head.Mtim == nil {
		return err
	}
	return unix.UtimesNano(carry.OwnPath(d.fd), []unix.Timespec{exact(d.head.Atim), exact(d.head.Mtim)})
}
