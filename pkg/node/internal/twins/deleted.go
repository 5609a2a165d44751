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

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// deletedFile is a regular one that is made anew, for all its descriptors and mappings.
type deletedFile struct {
	place  *regfile.RegFileEntry
	head   ghost_file.GhostFileEntry
	chunks []criuimg.Record[*ghost_file.GhostChunkEntry]
	fd     int // the agent's
}

func deletedImage(r *remap.RemapFilePathEntry) string {
	return fmt.Sprintf("ghost-file-%x.img", r.GetRemapId())
}

func (u *Update) planDeleted(f *regfile.RegFileEntry, r *remap.RemapFilePathEntry) error {
	if r.GetRemapType() != remap.RemapType_GHOST || f.GetFlags()&unix.O_TMPFILE == unix.O_TMPFILE {
		return errors.New("it has no name")
	}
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
	d := &deletedFile{place: f, fd: -1}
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

// makeDeleted does as CRIU, also if another file has its name by now.
func (o *opener) makeDeleted(d *deletedFile) error {
	name := d.place.GetName()
	err := error(unix.EEXIST)
	for _, suffix := range []string{"", ".cr_link"} {
		if errors.Is(err, unix.EEXIST) {
			name = d.place.GetName() + suffix
			d.fd, err = o.openPath(d.place.GetMntId(), name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
		}
	}
	if err != nil {
		return err
	}
	root, _ := o.u.rootFor(d.place.GetMntId(), name) // it has just been used
	dir, err := carry.OpenInRoot(root, path.Dir(name), unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	uid, badUID := o.u.hostID(uint64(d.head.GetUid()))
	gid, badGID := o.u.hostID(uint64(d.head.GetGid()))
	if err := errors.Join(unix.Unlinkat(dir, path.Base(name), 0), unix.Close(dir), badUID, badGID); err != nil {
		return err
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
