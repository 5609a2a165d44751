package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// identities describes the volumes and bind mounts of a container on this host, by mount point. One that cannot be looked at is left out, and so
// counts as changed.
func identities(ctx context.Context, c cluster.Container, volumes []storage.Volume) map[string]storage.Identity {
	all := map[string]storage.Identity{}
	for _, v := range volumes {
		if id, err := v.Identity(ctx); err == nil {
			all[mountPoint(v)] = id
		}
	}
	for _, bind := range c.Spec.Binds {
		if st := (unix.Stat_t{}); unix.Stat(bind.Source, &st) == nil {
			all[bind.MountPoint] = storage.Identity{Device: st.Dev}
		}
	}
	return all
}

// mountPoint is empty for a volume that is not mounted.
func mountPoint(v storage.Volume) string {
	if v.IsRoot() {
		return "/"
	}
	return v.MountPoint
}

func deviceWord(at string, id storage.Identity) string {
	return fmt.Sprint("device:", id.Device, ":", at)
}
func orderWord(at string, id storage.Identity) string {
	return "order:" + cmp.Or(id.Order, "none") + ":" + at
}

// Identities describes the volumes that a target has made or found, for [Dumper.Readers].
func Identities(ctx context.Context, c cluster.Container, volumes []storage.Volume) (words []string) {
	for at, id := range identities(ctx, c, volumes) {
		words = append(words, deviceWord(at, id), orderWord(at, id))
	}
	return words
}

// A forecast says whether the volume or bind mount at a mount point will have the same device number, and an image the same order, after the restore.
// planned is nil unless it is an image.
type forecast func(at string, is storage.Identity, planned *storage.Identity) (device, order bool)

// anyTarget expects a target that has the planned loop devices free, and the same numbers for what both hosts reach.
func anyTarget(_ string, is storage.Identity, planned *storage.Identity) (device, order bool) {
	return planned == nil || is.Device == planned.Device, planned == nil || is.Order == planned.Order
}

// forecast goes by what the target has said.
func (s *Dumper) forecast(at string, is storage.Identity, planned *storage.Identity) (device, order bool) {
	device = s.InPlace || slices.Contains(s.Readers, deviceWord(at, is))
	order = s.InPlace || planned == nil || slices.Contains(s.Readers, orderWord(at, is))
	if !device || !order {
		s.log.Warn("files keep their inode numbers, but not all of their identity", "mount_point", at, "same_device_number", device, "same_directory_order", order)
	}
	return device, order
}

// identify fills [carry.Guest.Kept] in. Where inode numbers change, nothing counts as kept.
func identify(ctx context.Context, g *carry.Guest, b *sandbox.Box, expect forecast) {
	g.Kept = map[string]carry.Kept{}
	planned := map[string]*storage.Identity{}
	for _, v := range b.Volumes {
		if v.IsImage() {
			planned[mountPoint(v)] = new(v.Planned())
		}
	}
	for at, is := range identities(ctx, b.Container, b.Volumes) {
		k := carry.Kept{Inodes: g.StableBelow[at] || at == "/" && g.StableInodes}
		if k.Inodes {
			k.Device, k.Order = expect(at, is, planned[at])
		}
		if at != "" {
			g.Kept[at] = k
		}
	}
}
