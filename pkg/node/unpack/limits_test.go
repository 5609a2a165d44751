package unpack

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

func TestLimitsOfEntries(t *testing.T) {
	for name, limit := range map[string]uint64{"entries of a template or an import": maxEntries, "entries of a restored or cloned volume": fstree.MaxEntries} {
		limittest.Try(t, name, func(_ *testing.T, n int64) error { return (&tree{maxEntries: limit, entries: uint64(n)}).check() })
	}
}

func TestRoomIsKept(t *testing.T) {
	needRoot(t)
	var many []ent
	for i := range 600 {
		many = append(many, reg(fmt.Sprint(i), ""))
	}
	for name, c := range map[string]struct {
		entries []ent
		fits    bool
	}{
		"what fits":           {append(many[:400:400], reg("x", strings.Repeat("x", 3<<20))), true},
		"blocks":              {[]ent{reg("x", strings.Repeat("x", 5<<20))}, false},
		"inodes":              {many, false},
		"implied directories": {[]ent{reg(strings.Repeat("d/", 600)+"x", "")}, false},
	} {
		dir := t.TempDir()
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=8m,nr_inodes=1000"); err != nil {
			t.Fatal(err)
		}
		room := fstree.Room{Disk: dir, Bytes: 4 << 20, Inodes: 500}
		err := Entries(fstree.WithRooms(t.Context(), fstree.Rooms{"": room}), tarfile.NewReader(bytes.NewReader(archive(t, c.entries...))), dir, Options{})
		var st unix.Statfs_t
		if err := errors.Join(unix.Statfs(dir, &st), unix.Unmount(dir, unix.MNT_DETACH)); err != nil {
			t.Fatal(err)
		}
		if c.fits != (err == nil) || !c.fits && !errors.Is(err, fstree.ErrNoRoom) || st.Bavail*uint64(st.Bsize) < room.Bytes || st.Ffree < room.Inodes {
			t.Errorf("%s: %v; %d blocks and %d inodes are left", name, err, st.Bavail, st.Ffree)
		}
	}
}

// The process gets the entries that the source has.
func FuzzRelay(f *testing.F) {
	f.Add(archive(f, dir("d/"), reg("d/f", "content"), link('1', "h", "d/f")))
	f.Fuzz(func(t *testing.T, data []byte) {
		list := func(from Source) (all string) {
			for d := tarfile.NewDecoder(from, &fstree.Index{}); ; {
				e, err := d.Next()
				if err != nil {
					return all + err.Error()
				}
				var content bytes.Buffer
				if e.IsRegular() {
					content.ReadFrom(e.Data)
				}
				all += fmt.Sprintln(e.Path, e.Link, e.Mode, e.UID, e.GID, e.Mtime.UnixNano(), e.Xattrs, e.Target, e.Size, e.Extents, content.Bytes())
			}
		}
		var relayed bytes.Buffer
		if relay(&relayed, tarfile.NewReader(bytes.NewReader(data))) != nil {
			return
		}
		if got, want := list(newRelayed(&relayed)), list(tarfile.NewReader(bytes.NewReader(data))); got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	})
}
