package container

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

var volumeAttributes = []kind.Attribute{
	{Name: "mount_point", Type: kind.String, Mode: kind.Required, Doc: "Where it is mounted."},
	{Name: "size", Type: kind.String, Mode: kind.Required, Doc: "Its quota."},
	{Name: "layout", Type: kind.String, Mode: kind.Chosen, Doc: "`dir` or `image`; at first the root's. It cannot be changed."},
	{Name: "storage", Type: kind.String, Mode: kind.Chosen, Doc: "A shared storage, or `local`; at first the root's. Only `migrate --storage` changes it."},
	{Name: "backup", Type: kind.Bool, Default: true, Doc: "Backups have its files."},
}

var bindAttributes = []kind.Attribute{
	{Name: "source", Type: kind.String, Mode: kind.Required, Doc: "The directory on the node."},
	{Name: "read_only", Type: kind.Bool, Doc: "The container cannot write to it."},
	{Name: "shared", Type: kind.Bool, Doc: "Other nodes have the same directory, so the container can migrate."},
	{Name: "idmap", Type: kind.Bool, Default: true, Doc: "The mount is id-mapped."},
	{Name: "id_ranges", Type: kind.String, Doc: "Which IDs of the node are the container's, if not those from 0 on, as after `idmap=` in `--bind`."},
}

func volumes(s *spec) any {
	all := object.Object{}
	for _, v := range s.Volumes {
		if v.MountPoint != "" {
			all[v.Name] = object.Object{"mount_point": v.MountPoint, "size": formatSize(v.Bytes), "layout": string(v.Layout.OrDir()),
				"storage": cmp.Or(v.Storage, cluster.StorageLocal), "backup": !v.NoBackup}
		}
	}
	return all
}

func detachedVolumes(s spec) (names []string) {
	for _, v := range s.Volumes {
		if v.MountPoint == "" {
			names = append(names, v.Name)
		}
	}
	return names
}

// setVolumes never drops a volume: those that are not named are detached.
func setVolumes(s *spec, value any) (err error) {
	s.Volumes = slices.Clone(s.Volumes)
	for i := range s.Volumes {
		s.Volumes[i].MountPoint = ""
	}
	all := object.As[object.Object](value)
	for _, name := range all.Keys() {
		o := object.As[object.Object](all[name])
		if err := cmp.Or(cluster.ValidateVolumeName(name), cluster.ValidateMountPoint(o.Text("mount_point"))); err != nil {
			return err
		}
		v, exists := s.Volume(name)
		if !exists {
			v = cluster.Volume{Name: name, Storage: s.Storage}
		}
		if o.Text("storage") != "" {
			v.Storage = without(o.Text("storage"), cluster.StorageLocal)
		}
		if !exists && v.Storage == "" {
			v.Layout = s.Layout
		}
		v.Layout = cmp.Or(cluster.Layout(o.Text("layout")), v.Layout)
		v.MountPoint, v.NoBackup = o.Text("mount_point"), o["backup"] == false
		if v.Bytes, err = parseSize(o.Text("size")); err != nil {
			return fmt.Errorf("the size of %s: %w", name, err)
		}
		*s = s.WithVolume(v)
	}
	return nil
}

// sameVolumes tells whether setting want's volumes would leave have's as they are.
func sameVolumes(want, have object.Object) bool {
	var s spec
	if setVolumes(&s, have["volumes"]) != nil {
		return false
	}
	before := s.Volumes
	return setVolumes(&s, want["volumes"]) == nil && slices.Equal(before, s.Volumes)
}

func binds(s *spec) any {
	all := object.Object{}
	for _, b := range s.Binds {
		all[b.MountPoint] = object.Object{"source": b.Source, "read_only": b.ReadOnly, "shared": b.Shared, "idmap": !b.NoIDMap, "id_ranges": b.IDRanges}
	}
	return all
}

func setBinds(s *spec, v any) error {
	all := object.As[object.Object](v)
	s.Binds = nil
	for _, at := range all.Keys() {
		o := object.As[object.Object](all[at])
		s.Binds = append(s.Binds, cluster.Bind{Source: o.Text("source"), MountPoint: at, ReadOnly: o.Bool("read_only"), Shared: o.Bool("shared"), NoIDMap: o["idmap"] == false,
			IDRanges: o.Text("id_ranges")})
	}
	return nil
}
