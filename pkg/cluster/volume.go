package cluster

import "slices"

// Volume is a file tree of a container with a quota of its own. Store format 5.
type Volume struct {
	Name       string `json:"name"`
	MountPoint string `json:"mp,omitempty"` // in the container; empty: it is detached, and stays with the container all the same
	Bytes      uint64 `json:"size"`
	Layout     Layout `json:"layout,omitempty"`
	Storage    string `json:"storage,omitempty"` // the shared storage that it is on; empty: the node's own disk
	NoBackup   bool   `json:"no_backup,omitempty"`
}

// IsRoot tells the root from the volumes of [Spec.Volumes]. It has no name.
func (v Volume) IsRoot() bool { return v.Name == "" }

// AllVolumes lists the root, and then the other volumes.
func (s Spec) AllVolumes() []Volume {
	return append([]Volume{{MountPoint: "/", Bytes: s.Resources.DiskBytes, Layout: s.Layout, Storage: s.Storage}}, s.Volumes...)
}

// Volume finds a volume by its name; the empty name is the root's.
func (s Spec) Volume(name string) (Volume, bool) {
	all := s.AllVolumes()
	if i := slices.IndexFunc(all, func(v Volume) bool { return v.Name == name }); i >= 0 {
		return all[i], true
	}
	return Volume{}, false
}

// DiskOf returns the layout and limits of one of the spec's volumes.
func (s Spec) DiskOf(v Volume) Disk {
	if v.IsRoot() {
		return s.Disk()
	}
	return Disk{Layout: v.Layout, Bytes: v.Bytes}
}

// SharedStorage names the shared storage that any of the container's volumes is on; empty if none is. A container uses at most one.
func (s Spec) SharedStorage() string {
	for _, v := range s.Volumes {
		if v.Storage != "" {
			return v.Storage
		}
	}
	return s.Storage
}

// AllShared tells whether no volume is on the node's own disk, so that another node could take the container over.
func (s Spec) AllShared() bool {
	return s.Storage != "" && !slices.ContainsFunc(s.Volumes, func(v Volume) bool { return v.Storage == "" })
}

// OnStorage returns s with all volumes on a shared storage, which holds only directories; with the empty name, on the node's own disk.
func (s Spec) OnStorage(name string) Spec {
	s.Storage, s.Volumes = name, slices.Clone(s.Volumes)
	for i := range s.Volumes {
		if s.Volumes[i].Storage = name; name != "" {
			s.Volumes[i].Layout = ""
		}
	}
	if name != "" {
		s.Layout = ""
	}
	return s
}

// WithVolume returns s with v added, or in the place of the volume with its name.
func (s Spec) WithVolume(v Volume) Spec {
	s.Volumes = slices.Clone(s.Volumes)
	if i := slices.IndexFunc(s.Volumes, func(o Volume) bool { return o.Name == v.Name }); i >= 0 {
		s.Volumes[i] = v
	} else {
		s.Volumes = append(s.Volumes, v)
	}
	return s
}

// WithStoredLayouts returns s with every layout as a record has it: see [Layout.Stored].
func (s Spec) WithStoredLayouts() Spec {
	s.Layout, s.Volumes = s.Layout.Stored(), slices.Clone(s.Volumes)
	for i := range s.Volumes {
		s.Volumes[i].Layout = s.Volumes[i].Layout.Stored()
	}
	return s
}

// LocalBytes estimates how much of its node's own disk the container's files take. root is what its root takes; the other volumes
// count as full.
func (s Spec) LocalBytes(root uint64) uint64 {
	if s.Storage != "" {
		root = 0
	}
	return root + s.Need().DiskBytes - s.Resources.DiskBytes
}
