package files

import (
	"path"
	"path/filepath"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// neededPlaces lists what else CRIU finds by name in bind mounts: open FIFOs and the like, watched files, the directories of sockets, and the
// sources and points of the guest's own mounts. CRIU fails without one, but a snapshot's restore has ended the container by then.
func neededPlaces(images string, all mounts.Table, bound map[uint32]boundMount) (needed []place, _ error) {
	files, err := criuimg.Open(filepath.Join(images, "files.img"), &fdinfo.FileEntry{})
	if err != nil {
		return nil, err
	}
	add := func(mount uint32, name string) {
		name = path.Join("/", name)
		if m, ok := bound[mount]; ok && carry.Within(name, m.point) {
			needed = append(needed, m.place(name))
		}
	}
	for _, f := range files.Entries {
		if kind := f.GetReg().GetMode() & unix.S_IFMT; kind != 0 && kind != unix.S_IFREG && kind != unix.S_IFDIR {
			add(uint32(f.Reg.GetMntId()), f.Reg.GetName())
		}
		for _, w := range f.GetIfy().GetWd() {
			add(w.GetFHandle().GetMntId(), w.GetFHandle().GetPath())
		}
		if name := strings.TrimRight(string(f.GetUsk().GetName()), "\x00"); name != "" && name[0] != 0 {
			add(uint32(f.Usk.GetMntId()), path.Dir(path.Join(f.Usk.GetNameDir(), name)))
		}
	}
	for _, m := range all {
		if m.Key == "" {
			add(m.ID, m.Point)
			add(m.Parent, m.Point)
		}
	}
	return needed, nil
}
