package cluster

import (
	"cmp"
	"fmt"
	"strconv"
)

// Layout is how a container's root file system is kept on its node.
type Layout string

// The layouts. A stored spec has none for [LayoutDir].
const (
	LayoutDir   Layout = "dir"   // a directory
	LayoutImage Layout = "image" // a sparse ext4 image
)

// SettingLayout is the name of the setting that has the layout of new containers.
const SettingLayout = "layout"

// OrDir returns l, or [LayoutDir] for none.
func (l Layout) OrDir() Layout { return cmp.Or(l, LayoutDir) }

// Stored returns l as a record has it, so that older daemons can handle a directory.
func (l Layout) Stored() Layout {
	if l == LayoutDir {
		return ""
	}
	return l
}

// Validate accepts the layouts, and none.
func (l Layout) Validate() error {
	if l.OrDir() != LayoutDir && l != LayoutImage {
		return &InvalidError{"layout", string(l), "not a layout", "use dir or image"}
	}
	return nil
}

// Disk is the part of a spec that describes the root file system.
type Disk struct {
	Layout    Layout `json:"layout,omitempty"`
	Bytes     uint64 `json:"bytes"`
	Inodes    uint64 `json:"inodes,omitempty"`
	Unlimited bool   `json:"unlimited,omitempty"`
}

// Disk returns the spec's disk parameters.
func (s Spec) Disk() Disk {
	return Disk{s.Layout, s.Resources.DiskBytes, s.DiskInodes, s.Unlimited.Disk}
}

// WithDisk returns s with other disk parameters.
func (s Spec) WithDisk(d Disk) Spec {
	s.Layout, s.Resources.DiskBytes, s.DiskInodes, s.Unlimited.Disk = d.Layout, d.Bytes, d.Inodes, d.Unlimited
	return s
}

// Bounds and constants of an image.
const (
	MinImage      = 16 << 20 // bytes
	MaxImage      = 15 << 40 // bytes
	MinDiskInodes = 128
	MaxDiskInodes = 1<<32 - 1

	ImageBlockSize = 4096
	ImageInodeSize = 256

	groupBlocks    = 8 * ImageBlockSize // what one bitmap block covers
	minGroupBlocks = 4096               // ext4 drops a last group that can hardly hold its own tables
	inodesPerBlock = ImageBlockSize / ImageInodeSize
	bytesPerInode  = 16 << 10 // unless a number is given
)

// Geometry is the shape of an ext4 image. It follows from the spec alone, so every node makes an image with the same inode numbers.
type Geometry struct {
	Blocks         uint64
	InodesPerGroup uint64
}

// ImageGeometry returns the shape of an image with about that many bytes and inodes; 0 inodes are the default.
func ImageGeometry(bytes, inodes uint64) Geometry {
	g := Geometry{Blocks: max(bytes, MinImage) / ImageBlockSize, InodesPerGroup: groupBlocks * ImageBlockSize / bytesPerInode}
	if rest := g.Blocks % groupBlocks; rest < minGroupBlocks {
		g.Blocks -= rest
	}
	if inodes > 0 {
		g.InodesPerGroup = divideUp(divideUp(inodes, g.groups()), inodesPerBlock) * inodesPerBlock
	}
	return g
}

func divideUp(a, b uint64) uint64 { return (a + b - 1) / b }

func (g Geometry) groups() uint64 { return divideUp(g.Blocks, groupBlocks) }

// Inodes is the number of inodes.
func (g Geometry) Inodes() uint64 { return g.groups() * g.InodesPerGroup }

// GrowsTo reports whether a mounted file system can be given the other shape. ext4 can only add groups like those it has.
func (g Geometry) GrowsTo(o Geometry) bool {
	return o.InodesPerGroup == g.InodesPerGroup && o.Blocks >= g.Blocks
}

// Geometry is the shape of d as an image.
func (d Disk) Geometry() Geometry { return ImageGeometry(d.Bytes, d.Inodes) }

// Grown returns the image d after it has grown online. Its inodes grow in proportion.
func (d Disk) Grown(bytes uint64) Disk {
	if d.Inodes > 0 {
		old, grown := d.Geometry(), ImageGeometry(bytes, 0)
		if grown.groups() != old.groups() {
			d.Inodes = grown.groups() * old.InodesPerGroup
		}
	}
	d.Bytes = bytes
	return d
}

func checkLayout(_ Param, s *Spec) error {
	if err := s.Layout.Validate(); err != nil || s.Layout != LayoutImage {
		return err
	}
	bytes := s.Resources.DiskBytes
	switch g := s.Disk().Geometry(); {
	case s.Storage != "":
		return &InvalidError{"layout", string(s.Layout), "two hosts cannot mount one image, as a migration on shared storage would", "use --layout dir with --storage"}
	case s.Unlimited.Disk:
		return &InvalidError{"diskspace", "unlimited", "an image needs a size", "give one, or use --layout dir"}
	case bytes < MinImage || bytes > MaxImage:
		return &InvalidError{"diskspace", strconv.FormatUint(bytes, 10), "out of range for an image: 16M to 15T", "for example --diskspace 10G"}
	case s.DiskInodes > g.Blocks:
		return &InvalidError{"diskinodes", strconv.FormatUint(s.DiskInodes, 10), fmt.Sprintf("an image of this size holds at most %d", g.Blocks), "give fewer, or more --diskspace"}
	}
	return nil
}
