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

// externalSocket is CRIU's USK_EXTERN: a peer outside the container.
const externalSocket = 1

// neededPlaces lists what else CRIU finds by name in bind mounts: open FIFOs and the like, watched files, the directories of sockets, and the
// sources and points of the guest's own mounts. CRIU fails without one, but a snapshot's restore has ended the container by then.
// sockets are the names that CRIU binds again.
func neededPlaces(images string, all mounts.Table, bound map[uint32]boundMount) (needed, sockets []place, _ error) {
	files, err := criuimg.Open(filepath.Join(images, "files.img"), &fdinfo.FileEntry{})
	if err != nil {
		return nil, nil, err
	}
	add := func(to *[]place, mount uint32, name string) {
		name = path.Join("/", name)
		if m, ok := bound[mount]; ok && carry.Within(name, m.point) {
			*to = append(*to, m.place(name))
		}
	}
	for _, f := range files.Entries {
		if kind := f.GetReg().GetMode() & unix.S_IFMT; kind != 0 && kind != unix.S_IFREG && kind != unix.S_IFDIR {
			add(&needed, uint32(f.Reg.GetMntId()), f.Reg.GetName())
		}
		for _, w := range f.GetIfy().GetWd() {
			add(&needed, w.GetFHandle().GetMntId(), w.GetFHandle().GetPath())
		}
		if name := strings.TrimRight(string(f.GetUsk().GetName()), "\x00"); name != "" && name[0] != 0 {
			add(&needed, uint32(f.Usk.GetMntId()), path.Dir(path.Join(f.Usk.GetNameDir(), name)))
			if f.Usk.GetUflags()&externalSocket == 0 && !f.Usk.GetDeleted() {
				add(&sockets, uint32(f.Usk.GetMntId()), path.Join(f.Usk.GetNameDir(), name))
			}
		}
	}
	for _, m := range all {
		if m.Key == "" {
			add(&needed, m.ID, m.Point)
			add(&needed, m.Parent, m.Point)
		}
	}
	return needed, sockets, nil
}
