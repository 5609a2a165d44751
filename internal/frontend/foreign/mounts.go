package foreign

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/shell"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Disk is a file system of the container beside its root.
type Disk struct {
	Setting
	Name, MountPoint string
	Bytes            uint64 // 0: not limited
	Backup           bool   // its host's backups hold its files
}

// hostMount is a directory of the host that the original has mounted.
type hostMount struct {
	Setting
	cluster.Bind
	optional bool
	own      IDMap // of this mount; the container's map counts for the IDs that it lacks
	unknown  bool  // it has a map that cannot be read
}

// leftOut ends the note about a mount that the container does not get.
const leftOut = "; at %s the guest finds what its own root has there"

// notCopied is the note about a bind mount that it gets.
const notCopied = "its files are not copied: the node's own %s is mounted; --bind-del %s leaves it out"

// Rebind has the notes about bind mounts tell of those that the container gets in their places.
func (c *Container) Rebind(binds []cluster.Bind) {
	for _, m := range c.binds {
		for i, n := range c.Notes {
			point := m.MountPoint
			if n != (Note{m.Setting, fmt.Sprintf(notCopied, m.Source, shell.Word(point))}) {
				continue
			}
			c.Notes[i].Reason = fmt.Sprintf("it is left out"+leftOut, point)
			if at := slices.IndexFunc(binds, func(b cluster.Bind) bool { return b.MountPoint == point }); at >= 0 {
				c.Notes[i].Reason = fmt.Sprintf(notCopied, binds[at].Source, shell.Word(point))
			}
		}
	}
}

// addBind mounts the directory of the same name on the node.
func (c *Container) addBind(m hostMount) {
	c.Foreign = append(c.Foreign, m.MountPoint)
	if strings.HasPrefix(m.MountPoint, "/dev/") {
		c.addDevice(m.Setting, m.Source, m.MountPoint, m.optional)
	} else {
		c.binds = append(c.binds, m)
	}
}

// addBinds gives each bind mount the owners that the guest saw in it.
func (c *Container) addBinds() {
	for _, m := range c.binds {
		b := m.Bind
		if !c.Spec.Privileged {
			if b.IDRanges = slices.Concat(m.own, c.IDs).ranges(); m.unknown || b.IDRanges == "" {
				b.IDRanges = ""
				c.Unmapped = append(c.Unmapped, b)
			}
		}
		if b.IDRanges == "0" {
			b.IDRanges = ""
		}
		if _, err := cluster.ParseIDRanges(cmp.Or(b.IDRanges, "0")); err != nil {
			b.IDRanges = ""
			c.Unmapped = append(c.Unmapped, b)
		}
		if !c.set(m.Setting, func(spec *cluster.Spec) { spec.Binds = append(spec.Binds, b) }) {
			c.amend(leftOut, b.MountPoint)
			continue
		}
		c.Note(m.Setting, notCopied, b.Source, shell.Word(b.MountPoint))
		if m.optional {
			c.Optional[b.MountPoint] = m.Setting
		}
	}
}

func (c *Container) addDevice(s Setting, onHost, inGuest string, optional bool) {
	device, _ := cluster.ParseDevice(onHost) // set reports what is wrong with it
	switch {
	case onHost != inGuest:
		c.Note(s, "a device has the same path here as on its node; give --device")
	case slices.Contains(c.Spec.Devices, device):
	case c.set(s, func(spec *cluster.Spec) { spec.Devices = append(spec.Devices, device) }):
		if cluster.IsHostDevice(device) {
			c.Note(s, "it gets the node's own %s; --device-del %[1]s leaves it out", device)
		}
		if optional {
			c.Optional[device] = s
		}
	}
}

// LeaveOut notes why the container does not get one of [Container.Optional].
func (c *Container) LeaveOut(name, why string) {
	s := c.Optional[name]
	c.Notes = slices.DeleteFunc(c.Notes, func(n Note) bool { return n.Setting == s })
	c.Note(s, "it is optional, and is left out: %s", why)
}

// Usage has what the files of each file system take, in bytes, by mount point.
type Usage map[string]uint64

// Holding returns the size of a file system for files that take so many bytes: limit, unless that is too tight.
func Holding(used, limit uint64) uint64 {
	const step = 16 << 20
	if used+used/8 <= limit {
		return limit
	}
	return min((used+used/4)/step*step+step, cluster.MaxBytes)
}

// SizeOf returns the size of a file system whose original has the limit, or with 0 none.
func (c *Container) SizeOf(s Setting, used, limit uint64) uint64 {
	if limit == 0 {
		return max(cluster.DefaultDisk, (2*min(used, cluster.MaxBytes/4))>>30<<30+1<<30)
	}
	size := Holding(used, limit)
	if size != limit {
		c.Note(s, "its files take %d MiB without compression, so it gets %s", used>>20, cluster.FormatSize(size))
	}
	return size
}

// addVolumes sizes the root, and adds the other file systems.
func (c *Container) addVolumes(used Usage) {
	size := &c.Spec.Resources.DiskBytes
	*size = c.SizeOf(Setting{Parameter: "size of the root", Value: cluster.FormatSize(*size)}, used["/"], *size)
	slices.SortStableFunc(c.Disks, func(a, b Disk) int { return cmp.Compare(len(a.MountPoint), len(b.MountPoint)) })
	for _, d := range c.Disks {
		// Only Proxmox has a switch for each volume. Incus leaves all of them out, and has backups of their own for them.
		v := cluster.Volume{Name: validName(d.Name), MountPoint: d.MountPoint, Bytes: c.SizeOf(d.Setting, used[d.MountPoint], d.Bytes), NoBackup: c.Format == Proxmox && !d.Backup}
		if c.set(d.Setting, func(s *cluster.Spec) { s.Volumes = append(s.Volumes, v) }) {
			if d.Bytes == 0 {
				c.Note(d.Setting, "a volume has a size here; it gets %s", cluster.FormatSize(v.Bytes))
			}
			continue
		}
		c.amend("; its files go into the file system above it")
		if i := slices.IndexFunc(c.Spec.Volumes, func(o cluster.Volume) bool { return Within(v.MountPoint, o.MountPoint) }); i >= 0 {
			c.Spec.Volumes[i].Bytes = min(c.Spec.Volumes[i].Bytes+v.Bytes, cluster.MaxBytes)
		} else {
			*size = min(*size+v.Bytes, cluster.MaxBytes)
		}
	}
}

// Within tells whether the clean path p is dir or lies in it.
func Within(p, dir string) bool {
	return p == dir || strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/")
}
