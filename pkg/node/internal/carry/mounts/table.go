package mounts

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/mnt"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Placement is what a mount shows and where. The kernel and CRIU's images give it in the same terms.
type Placement struct {
	ID, Parent, Device uint32
	Root, Point        string
	Flags              uint32 // MS_*, without the propagation
	Key                string // of an external mount
}

// Mount is an entry of a [Table]. It is sent between agents.
type Mount struct {
	Placement
	Type, Source, Options string // of its file system. An image has the container's IDs in Options, a preview the host's
	Directory             bool   // known only in a preview, and only of the [Table.Exposed]
}

// Table lists the mounts of a namespace.
type Table []Mount

// flags are the options of a mount that are restored, besides rw.
var flags = map[string]uint32{
	"ro": unix.MS_RDONLY, "nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC, "noatime": unix.MS_NOATIME,
	"nodiratime": unix.MS_NODIRATIME, "relatime": unix.MS_RELATIME, "nosymfollow": unix.MS_NOSYMFOLLOW,
}

// Preview returns the tables of a running container, init's first. keys names the external mounts, by their mount points in init's.
func Preview(g *carry.Guest, keys map[string]string) (all []Table, err error) {
	roots, err := g.Roots()
	for _, p := range roots {
		mounts, err := g.Mounts(p)
		if err != nil {
			return nil, err
		}
		var t Table
		for _, m := range mounts {
			t = append(t, fromKernel(m, keys[m.Mountpoint]))
		}
		for _, m := range t.Exposed() {
			if m.Type != "proc" && !strings.HasPrefix(m.Type, "fuse") && !strings.HasSuffix(m.Root, deletedSuffix) {
				st, err := p.Lstat(m.Point)
				m.Directory = err == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR
			}
		}
		all, keys = append(all, t), nil
	}
	return all, err
}

func fromKernel(m *mountinfo.Info, key string) Mount {
	p := Placement{ID: uint32(m.ID), Parent: uint32(m.Parent), Device: device(m), Root: m.Root, Point: m.Mountpoint, Key: key}
	for option := range strings.SplitSeq(m.Options, ",") {
		p.Flags |= flags[option]
	}
	if p.Flags&(unix.MS_NOATIME|unix.MS_RELATIME) == 0 {
		p.Flags |= unix.MS_STRICTATIME
	}
	if m.FSType == "cgroup2" { // CRIU gives the root as the container sees it
		p.Root = "/"
	}
	return Mount{Placement: p, Type: m.FSType, Source: m.Source, Options: m.VFSOptions}
}

// ReadTables returns the tables in CRIU's images.
func ReadTables(images string) (all []Table, err error) {
	err = edit(images, func(img *image) bool {
		t := make(Table, len(img.Entries))
		for i, e := range img.Entries {
			t[i] = fromImage(e)
		}
		all = append(all, t)
		return false
	})
	return all, err
}

// ReadNamespaces is ReadTables by the numbers that the images give the namespaces.
func ReadNamespaces(images string) (map[uint32]Table, error) {
	names, err := criuimg.Glob(images, "mountpoints")
	all := map[uint32]Table{}
	for _, name := range names {
		var number uint32
		img, err := criuimg.Open(name, &mnt.MntEntry{})
		if err == nil {
			_, err = fmt.Sscanf(filepath.Base(name), "mountpoints-%d.img", &number)
		}
		if err != nil {
			return nil, err
		}
		for _, e := range img.Entries {
			all[number] = append(all[number], fromImage(e))
		}
	}
	return all, err
}

func fromImage(e *mnt.MntEntry) Mount {
	const propagation = unix.MS_SHARED | unix.MS_SLAVE | unix.MS_PRIVATE | unix.MS_UNBINDABLE
	m := Mount{
		Placement: Placement{e.GetMntId(), e.GetParentMntId(), e.GetRootDev(), e.GetRoot(), e.GetMountpoint(), e.GetFlags() &^ propagation, e.GetExtKey()},
		Type:      strings.ToLower(mnt.Fstype(e.GetFstype()).String()), Source: e.GetSource(), Options: e.GetOptions(),
	}
	if e.GetDeleted() {
		m.Root += deletedSuffix
	}
	if e.GetSbFlags()&unix.MS_RDONLY != 0 {
		m.Options = "ro," + m.Options
	}
	if other := e.GetSbFlags() &^ unix.MS_RDONLY; other != 0 {
		m.Options += fmt.Sprintf(",flags=%#x", other)
	}
	return m
}

// Exposed returns the mounts that cover no other and are covered by none, each after its parent, and none whose parent is left out. They can be
// attached before all others.
func (t Table) Exposed() (exposed []*Mount) {
	children := map[uint32][]*Mount{}
	var roots []*Mount
	for i := range t {
		if m := &t[i]; m.Point == "/" {
			roots = append(roots, m)
		} else {
			children[m.Parent] = append(children[m.Parent], m)
		}
	}
	var visit func(siblings []*Mount)
	visit = func(siblings []*Mount) {
		for _, m := range siblings {
			overlaps := func(o *Mount) bool { return o != m && (within(o.Point, m.Point) || within(m.Point, o.Point)) }
			below := children[m.ID]
			if !slices.ContainsFunc(siblings, overlaps) && !slices.ContainsFunc(below, func(c *Mount) bool { return c.Point == m.Point }) {
				exposed = append(exposed, m)
				delete(children, m.ID) // an ID may be there twice in a table that was read while it changed
				visit(below)
			}
		}
	}
	visit(roots)
	return exposed
}

// RootFlags returns the mount flags that the container's root has, as MS_* bits: those that all its namespaces have.
func RootFlags(all []Table) (uint32, error) {
	common := uint32(math.MaxUint32)
	for _, t := range all {
		for _, m := range t {
			if m.Point == "/" {
				common &= m.Flags
			}
		}
	}
	if common == math.MaxUint32 {
		return 0, errors.New("there is no root mount")
	}
	return common, nil
}
