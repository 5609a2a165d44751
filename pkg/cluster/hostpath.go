package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// HostPath is a directory or device that a node has, or that a container needs. Store format 6.
type HostPath struct {
	Path string `json:"path"`
	// ID is one of the Path constants, or a directory's identity: inode-NUMBER[@BIRTH][~HANDLE] or fs-TYPE, and then perhaps +MARK.
	ID string `json:"id"`
	// Options are those of a directory's mount that both nodes of a migration must share, such as ro,nosuid.
	Options string `json:"options,omitempty"`
	// Bare: it is empty, and nothing is mounted on it. Only a survey tells of one that was emptied.
	Bare bool `json:"bare,omitempty"`
}

// Values of [HostPath.ID].
const (
	PathMissing   = "missing"
	PathSilent    = "silent" // its file system hangs or fails
	PathLink      = "link"   // it leads through a symbolic link that is not followed
	PathDevice    = "device"
	PathDirectory = "directory" // a need that any directory meets
)

// MaxHostPaths is how many paths the nodes report on.
const MaxHostPaths = 128

// DumpRevision is the latest revision of the scheduler's text format. It adds host paths and CPUID.
const DumpRevision = 2

// IsDirectory tells whether the node has found one.
func (p HostPath) IsDirectory() bool {
	return p.ID != "" && p.ID != PathMissing && p.ID != PathSilent && p.ID != PathLink && p.ID != PathDevice
}

// FindPath returns the entry for a path, or one without an ID.
func FindPath(all []HostPath, path string) HostPath {
	if i := slices.IndexFunc(all, func(p HostPath) bool { return p.Path == path }); i >= 0 {
		return all[i]
	}
	return HostPath{Path: path}
}

// UnmetBy says why what a node has does not meet the need p; empty if it does, or if the node has not said.
func (p HostPath) UnmetBy(have ...HostPath) string {
	switch h := FindPath(have, p.Path); {
	case h.ID == "" || p.ID == "" || h.ID == p.ID:
	case h.ID == PathSilent:
		return p.Path + " does not answer"
	case p.ID == PathDevice:
		return "it has no device " + p.Path
	case h.ID == PathLink:
		return p.Path + " leads through a symbolic link, which a container may have made"
	case !h.IsDirectory():
		return "it has no directory " + p.Path
	case p.ID != PathDirectory && !sameDirectory(p.ID, h.ID):
		return p.Path + " is not the same directory"
	}
	return ""
}

// sameDirectory goes by the mark if the wanted one had any. A time of birth and a handle count only if both sides know them, which NFS clients may not.
func sameDirectory(want, have string) bool {
	want, wantMark, marked := strings.Cut(want, "+")
	have, haveMark, _ := strings.Cut(have, "+")
	if marked {
		return wantMark == haveMark
	}
	for _, separator := range []string{"~", "@"} {
		var wanted, had string
		want, wanted, _ = strings.Cut(want, separator)
		have, had, _ = strings.Cut(have, separator)
		if wanted != had && wanted != "" && had != "" {
			return false
		}
	}
	return want == have
}

// UnmetPaths is [HostPath.UnmetBy] for the first of several needs.
func UnmetPaths(needs, have []HostPath) (why string) {
	for _, p := range needs {
		why = cmp.Or(why, p.UnmetBy(have...))
	}
	return why
}

// SharedDirectories lists the sources of the shared bind mounts.
func (s Spec) SharedDirectories() (paths []string) {
	for _, b := range s.Binds {
		if b.Shared && !slices.Contains(paths, b.Source) {
			paths = append(paths, b.Source)
		}
	}
	return paths
}

// HostPaths lists the directories and devices that c needs of its node.
func (c Container) HostPaths() []HostPath { return c.Spec.hostPaths(c.Directories) }

func (s Spec) hostPaths(known []HostPath) (needs []HostPath) {
	for _, b := range s.Binds {
		need := HostPath{Path: b.Source, ID: PathDirectory}
		if b.Shared {
			need.ID = cmp.Or(FindPath(known, b.Source).ID, need.ID)
		}
		if !slices.Contains(needs, need) {
			needs = append(needs, need)
		}
	}
	for _, device := range s.Devices {
		switch device {
		case DeviceTun:
			device = "/dev/net/tun"
		case DeviceFuse:
			device = "/dev/fuse"
		}
		needs = append(needs, HostPath{Path: device, ID: PathDevice})
	}
	return needs
}

// PathBlockers lists what c lacks on its own node, which has these paths.
func (c Container) PathBlockers(have ...HostPath) (found Blockers) {
	for _, need := range c.HostPaths() {
		why := need.UnmetBy(have...)
		if why == "" {
			continue
		}
		remedy := fmt.Sprintf("mount it on the node, or stop the container and do without it: 'set %s --bind-del'", c.CTID)
		if need.ID == PathDevice {
			remedy = fmt.Sprintf("load its kernel module on the node, or stop the container and do without it: 'set %s --device-del'", c.CTID)
		} else if FindPath(have, need.Path).ID == PathLink {
			remedy = "put the directory back, or stop the container and give --bind a path without links"
		} else if FindPath(have, need.Path).IsDirectory() {
			why += " as before"
			remedy = fmt.Sprintf("mount it on the node; if it was replaced on purpose, 'set %s --bind-accept' takes the present one", c.CTID)
		}
		found = append(found, Blocker{Code: BlockerPinned, Reason: "on its node, " + why, Remedy: remedy})
	}
	return found
}
