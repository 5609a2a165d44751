package mounts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/mnt"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

type image = criuimg.Image[*mnt.MntEntry]

// edit calls change for the image of each mount namespace, and saves those for which it returns true.
func edit(images string, change func(*image) bool) error {
	files, err := criuimg.Glob(images, "mountpoints")
	for _, file := range files {
		img, err := criuimg.Open(file, &mnt.MntEntry{})
		if err == nil && change(img) {
			err = img.Save()
		}
		if err != nil {
			return err
		}
	}
	return err
}

// Dumped implements [carry.Editor]: it adds the credentials, the slaves' groups, and the flag nosymfollow, which CRIU does not know.
func (u *Unit) Dumped(g *carry.Guest, images string) error {
	if len(u.credentials)+len(u.noSymlinks)+len(u.Slaves) == 0 {
		return nil
	}
	root, archived := int(g.Container.IDBase), map[uint32]bool{}
	for dev, c := range u.credentials {
		if len(c) == 1 && c[0].header.Uid == root {
			continue
		}
		b, err := c.archive(root)
		if err == nil {
			err = os.WriteFile(filepath.Join(images, fmt.Sprintf("tmpfs-dev-%d.tar.gz.img", dev)), b, 0o600)
		}
		if err != nil {
			return err
		}
		archived[dev] = true
	}
	return edit(images, func(img *image) bool {
		for _, m := range img.Entries {
			if u.noSymlinks[int(m.GetMntId())] {
				*m.Flags |= unix.MS_NOSYMFOLLOW
			}
			if _, ok := u.Slaves[int(m.GetMntId())]; ok {
				m.SharedId = proto.Uint32(ownGroup + m.GetMntId())
			}
			if c, ok := u.credentials[m.GetRootDev()]; ok {
				m.Options = proto.String(fmt.Sprintf("mode=%o", c[0].header.Mode))
			}
			if archived[m.GetRootDev()] {
				m.Fstype, m.Fsname, m.Source = proto.Uint32(uint32(mnt.Fstype_TMPFS)), nil, proto.String("tmpfs")
			}
		}
		return true
	})
}

// Adapt removes from the images the mounts on entries of /proc and /sys that this host lacks. Such entries come with drivers and
// hardware, and the mounts hide them or make them read-only.
func Adapt(images string) error {
	return adapt(images, func(path string) bool {
		_, err := os.Lstat(path)
		return errors.Is(err, os.ErrNotExist)
	})
}

func adapt(images string, missing func(path string) bool) error {
	return edit(images, func(img *image) bool {
		kernel := map[uint32]bool{}
		for _, m := range img.Entries {
			kernel[m.GetMntId()] = m.GetFstype() == uint32(mnt.Fstype_PROC) || m.GetFstype() == uint32(mnt.Fstype_SYSFS)
		}
		var gone []string
		for _, m := range img.Entries {
			if at := m.GetMountpoint(); kernel[m.GetParentMntId()] && (within(at, "/proc") || within(at, "/sys")) && missing(at) {
				gone = append(gone, at)
			}
		}
		img.Entries = slices.DeleteFunc(img.Entries, func(m *mnt.MntEntry) bool {
			return slices.ContainsFunc(gone, func(dir string) bool { return within(m.GetMountpoint(), dir) })
		})
		return len(gone) > 0
	})
}

func within(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }
