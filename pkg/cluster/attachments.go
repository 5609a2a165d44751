package cluster

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/vzcluster/vzcluster/internal/shell"
)

// MaxAttachments is how many volumes a container may have; likewise bind mounts, and devices.
const MaxAttachments = 16

// Bind is a directory of the host that a container sees. Store format 5.
type Bind struct {
	Source     string `json:"source"`
	MountPoint string `json:"mp"`
	ReadOnly   bool   `json:"read_only,omitempty"`
	// Shared: other nodes have the same directory at Source. Each migration proves that for its target.
	Shared bool `json:"shared,omitempty"`
	// NoIDMap leaves the owners as the host has them, for a file system without id-mapped mounts.
	NoIDMap bool `json:"no_idmap,omitempty"`
	// IDRanges says which IDs of the host are the container's, as [ParseIDRanges] reads it; empty: those from 0 on. Since [Format6].
	IDRanges string `json:"id_ranges,omitempty"`
}

// The virtual devices of [Spec.Devices]. Any other is the path of a device node on the host.
const (
	DeviceTun  = "tun"
	DeviceFuse = "fuse"
)

// Attachments are the parts of a spec that the node may fail to provide.
type Attachments struct {
	Volumes []Volume `json:"volumes,omitempty"`
	Binds   []Bind   `json:"binds,omitempty"`
	Devices []string `json:"devices,omitempty"`
}

// Attachments returns the spec's volumes, bind mounts and devices.
func (s Spec) Attachments() Attachments { return Attachments{s.Volumes, s.Binds, s.Devices} }

// WithAttachments returns s with other volumes, bind mounts and devices.
func (s Spec) WithAttachments(a Attachments) Spec {
	s.Volumes, s.Binds, s.Devices = a.Volumes, a.Binds, a.Devices
	return s
}

// Equal tells whether both have the same lists.
func (a Attachments) Equal(o Attachments) bool {
	return slices.Equal(a.Volumes, o.Volumes) && slices.Equal(a.Binds, o.Binds) && slices.Equal(a.Devices, o.Devices)
}

// Clone returns a deep copy.
func (a Attachments) Clone() Attachments {
	return Attachments{slices.Clone(a.Volumes), slices.Clone(a.Binds), slices.Clone(a.Devices)}
}

// RevertAttachments gives up a change that the node has not confirmed.
func (c *Container) RevertAttachments() {
	if c.AttachmentsBefore != nil {
		c.Spec, c.AttachmentsBefore = c.Spec.WithAttachments(*c.AttachmentsBefore), nil
		c.SpecGen++
	}
}

// HostDevices lists the devices that are not virtual.
func (s Spec) HostDevices() []string {
	return slices.DeleteFunc(slices.Clone(s.Devices), func(d string) bool { return !IsHostDevice(d) })
}

// UsesHost tells whether the container reaches directories or devices of its host.
func (s Spec) UsesHost() bool {
	return len(s.Binds) > 0 || slices.ContainsFunc(s.Devices, IsHostDevice)
}

// Pins lists what keeps the container on its node, in every mode of migration.
func (c Container) Pins() (pins Blockers) {
	for _, b := range c.Spec.Binds {
		if !b.Shared {
			b.Shared = true
			pins = append(pins, Blocker{Code: BlockerPinned, Reason: fmt.Sprintf("its bind mount of %s pins it to node %s", b.Source, c.Node),
				Remedy: fmt.Sprintf("stop it and 'set %s --bind-del %s', or 'set %[1]s --bind %[3]s' if other nodes have that directory",
					c.CTID, shell.Word(b.MountPoint), shell.Word(b.String()))})
		}
	}
	for _, device := range c.Spec.HostDevices() {
		pins = append(pins, Blocker{Code: BlockerPinned, Reason: fmt.Sprintf("its device %s pins it to node %s", device, c.Node),
			Remedy: fmt.Sprintf("stop it and 'set %s --device-del %s'", c.CTID, shell.Word(device))})
	}
	return pins
}

func checkCount(p Param, n int) error {
	if n > MaxAttachments {
		return &InvalidError{p.Flag, strconv.Itoa(n), fmt.Sprintf("more than %d", MaxAttachments), "give fewer"}
	}
	return nil
}
